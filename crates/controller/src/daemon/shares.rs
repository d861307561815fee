//! Tasks that many members would each run for themselves, such as the same watch, run once for all.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

type Share = Weak<dyn Any + Send + Sync>;

/// Each value lives for as long as somebody holds it.
#[derive(Default)]
pub(crate) struct Shares(Mutex<BTreeMap<(TypeId, String), Share>>);

impl Shares {
    /// The value of this type and name, started now if nobody holds it.
    pub(crate) fn get<T: Any + Send + Sync>(&self, name: String, start: impl FnOnce() -> T) -> Arc<T> {
        let (mut shares, key) =
            (self.0.lock().unwrap_or_else(PoisonError::into_inner), (TypeId::of::<T>(), name));
        shares.get(&key).and_then(|share| share.upgrade()?.downcast().ok()).unwrap_or_else(|| {
            shares.retain(|_, share| share.strong_count() > 0);
            let value = Arc::new(start());
            shares.insert(key, Arc::downgrade(&value) as Share);
            value
        })
    }
}
