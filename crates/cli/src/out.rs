//! Standard output: a reader that went away (`| head`) is no error.

use std::cell::RefCell;
use std::io::{ErrorKind, Write as _};

use crate::exit::Stop;

tokio::task_local! {
    /// Takes what would go to standard output.
    static INSTEAD: RefCell<String>;
    /// Set while no failure to print is an error.
    static REGARDLESS: ();
}

/// For work that has to be finished even if the terminal has gone.
pub(crate) async fn regardless<T>(work: impl Future<Output = T>) -> T {
    REGARDLESS.scope((), work).await
}

/// Gives back what was printed meanwhile, beside the result.
pub(crate) async fn captured<T>(work: impl Future<Output = T>) -> (T, String) {
    let keeping = async {
        let result = work.await;
        (result, INSTEAD.with(RefCell::take))
    };
    INSTEAD.scope(RefCell::default(), keeping).await
}

pub(crate) fn print(text: &str) -> Result<(), Stop> {
    if INSTEAD.try_with(|instead| instead.borrow_mut().push_str(text)).is_ok() {
        return Ok(());
    }
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe && REGARDLESS.try_with(|()| ()).is_err() => {
            Err(Stop::failure(format!("cannot write to standard output: {error}")))
        }
        _ => Ok(()),
    }
}
