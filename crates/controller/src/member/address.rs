//! If a Service says where others reach this member: follows it, and tells the node each new address. The node passes
//! that on as news of the member, so that it need not join anew.

use flagship_k8s_api::internal::Settings;
use flagship_node::Command;
use tracing::{info, warn};

use crate::api::events::Notice;
use crate::api::happenings::Happening;
use crate::api::service::{ServiceWatch, Sight, Watched};
use crate::member::node_config::{Change, change};
use crate::member::running::Member;
use crate::member::session::Session;

impl Session {
    /// The settings with the address of the Service that they name, which is watched from now on. Takes a moment if
    /// it is another one than before.
    pub(crate) async fn located(&mut self, settings: Settings) -> Settings {
        let Some(key) = &settings.service else {
            self.service = None;
            return settings;
        };
        let watched = Watched::new(key, &self.identity.namespace, settings.port);
        if self.service.as_ref().is_none_or(|service| *service.watched() != watched) {
            let mut service = ServiceWatch::start(&self.context, watched.clone());
            service.first_look().await;
            self.service = Some(service);
        }
        let Some(service) = &mut self.service else { return settings };
        let (before, now) = service.read();
        let advertised = now.address.clone();
        self.tell_of_service(&watched, &before, &now);
        Settings { advertised, ..settings }
    }

    /// Something else is known of the Service: the node is told if that is another address.
    pub(crate) async fn relocate(&mut self, member: &mut Member) {
        let settings = self.located(member.settings.clone()).await;
        if change(&member.settings, &settings) == Change::Tell {
            member.node.tell(Command::Spec(member.drain.node_spec(&settings))).await;
            member.settings = settings;
        }
    }

    fn tell_of_service(&mut self, watched: &Watched, before: &Sight, now: &Sight) {
        if let Some(address) = now.address.as_ref().filter(|_| now.address != before.address) {
            info!(%address, service = %watched, "advertising the Service's address to the other members");
            let note = format!("advertising {address}, the address of {watched}, to the other members");
            self.tell_once(Notice::normal("ServiceAddress", note));
        }
        if let Some(trouble) = now.trouble.as_ref().filter(|_| now.trouble != before.trouble) {
            warn!(reason = trouble.reason, "{}", trouble.message);
            let notice = if trouble.stalled { Notice::warning } else { Notice::normal };
            self.tell_once(notice(trouble.reason, trouble.message.clone()));
        }
    }

    /// Throttled: a Service may change as often as somebody likes.
    fn tell_once(&mut self, notice: Notice) {
        let key = format!("service/{}", notice.note);
        self.history.tell(Happening::new(notice).event_only().throttled(key));
    }
}
