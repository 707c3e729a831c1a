//! Guards the connections of an application, and records what the guards have seen.

use super::{Application, Services};
use crate::plan::TrialSpec;
use crate::settings::application::ANY_SERVER;
use elenchus_core::note::NoteKind;
use elenchus_host::redirect::guard::{Destination, Event, Events, Guard};
use elenchus_host::redirect::protocol::Protocol;
use elenchus_systems::described::gateway::Gateway;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(100);
/// The most destinations that a history has.
const NOTED_MAX: usize = 100;

/// Gives each of these gateways a guard, unless the user allows any server.
pub(super) fn guard(gateways: &mut [&mut Gateway], plan: &TrialSpec, services: &Services, events: &Path) {
    let allowed = Vec::from_iter(plan.application.iter().flat_map(|it| it.allow_servers.clone()));
    if allowed.iter().any(|server| server == ANY_SERVER) {
        return;
    }
    let client = plan.cluster.as_ref().map_or("", |cluster| cluster.client.kind());
    let of_services = services.workers.iter().filter_map(|service| service.address);
    let own = Vec::from_iter(gateways.iter().flat_map(|gateway| gateway.addresses()).chain(of_services));
    for gateway in gateways {
        gateway.redirects.guard = Some(Guard {
            protocol: Protocol::of(client, gateway.client_port.map(|(port, _)| port)),
            usual: gateway.client_port,
            own: own.clone(),
            allowed: allowed.clone(),
            events: events.to_owned(),
        });
    }
}

/// What the guards have seen.
pub(super) struct Sightings {
    events: RefCell<Events>,
    passed: RefCell<BTreeSet<Destination>>,
    /// The reasons for which connections were stopped.
    stops: RefCell<BTreeSet<String>>,
}

impl Sightings {
    pub fn open(events: &Path) -> io::Result<Sightings> {
        Ok(Sightings {
            events: Events::open(events)?.into(),
            passed: RefCell::default(),
            stops: RefCell::default(),
        })
    }

    pub fn has_stopped_any(&self) -> bool {
        !self.stops.borrow().is_empty()
    }
}

impl Application {
    /// Records what is new.
    pub(super) fn note_connections(&self) {
        for event in self.sightings.events.borrow_mut().read() {
            match event {
                Event::Passed(destination) => self.note_passed(destination),
                Event::Stopped(destination) => self.note_stopped(format!(
                    "stopped a connection to {destination} before its first request, because that server is of the same \
                     kind as the trial's and may hold your data. Make the application use the variables that `elenchus \
                     up` prints. If every run may write to that server, use --set application.allow-servers={destination}"
                )),
                Event::Hidden => self.note_stopped(format!(
                    "stopped a connection, because the kernel did not show where it leads. A container needs \
                     CAP_SYS_PTRACE for that. To let all connections pass, use --set \
                     'application.allow-servers={ANY_SERVER}'"
                )),
                Event::Redirected(destination) => {
                    self.command.record(NoteKind::Redirected.with(vec![("address", destination.to_string())]));
                }
                Event::Listens(_) | Event::Opened(_) => {}
            }
        }
    }

    /// Does that until the trial ends.
    pub(super) fn follow_connections(self: &Rc<Self>) {
        let application = self.clone();
        tokio::task::spawn_local(async move {
            loop {
                tokio::time::sleep(POLL).await;
                application.note_connections();
            }
        });
    }

    fn note_passed(&self, destination: Destination) {
        let address = destination.to_string();
        let mut passed = self.sightings.passed.borrow_mut();
        if passed.len() < NOTED_MAX && passed.insert(destination) {
            self.command.record(NoteKind::Destination.with(vec![("address", address)]));
        }
    }

    fn note_stopped(&self, why: String) {
        let mut stops = self.sightings.stops.borrow_mut();
        if stops.len() >= NOTED_MAX || !stops.insert(why.clone()) {
            return;
        }
        // `elenchus up` has no verdict that could say it.
        if self.command.application.command.is_empty() {
            message!("elenchus: {}", crate::terminal::in_line(&why));
        }
        self.command.record(NoteKind::StoppedConnection.because(why));
    }
}
