//! Guards the connections of an application, and records what the guards have seen.

use super::{Application, Services, workspace};
use crate::plan::TrialSpec;
use crate::settings::application::ANY_SERVER;
use crate::settings::catalogue;
use elenchus_core::note::NoteKind;
use elenchus_host::redirect::guard::{Destination, Event, Events, Guard};
use elenchus_host::redirect::protocol::Protocol;
use elenchus_systems::described::gateway::Gateway;
use elenchus_systems::proxy::ConnectionProxy;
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
pub(super) fn guard(
    gateways: &mut [&mut Gateway],
    plan: &TrialSpec,
    services: &Services,
    proxy: &ConnectionProxy,
    trial: &Path,
) -> io::Result<()> {
    let allowed = Vec::from_iter(plan.application.iter().flat_map(|it| it.allow_servers.clone()));
    if allowed.iter().any(|server| server == ANY_SERVER) {
        return Ok(());
    }
    // Only a call fault can affect the application's own services, so other trials leave them alone.
    let watches_http = plan.application.as_ref().is_some_and(|application| application.call_faults.is_some());
    let of_services = services.workers.iter().filter_map(|service| service.address);
    let own = Vec::from_iter(gateways.iter().flat_map(|gateway| gateway.addresses()).chain(of_services));
    for (number, gateway) in gateways.iter_mut().enumerate() {
        let handover = watches_http.then(|| workspace::handover(trial, number));
        if let Some(socket) = &handover {
            gateway.serve_local_http(proxy, socket)?;
        }
        gateway.redirects.guard = Some(Guard {
            protocols: protocols(plan, gateway),
            usual: gateway.client_ports.values().copied().collect(),
            own: own.clone(),
            allowed: allowed.clone(),
            events: workspace::events(trial),
            handover,
        });
    }
    Ok(())
}

/// The protocol of each system: that of its kind of client, or else that of its port.
fn protocols(plan: &TrialSpec, gateway: &Gateway) -> Vec<Protocol> {
    let Some(cluster) = &plan.cluster else { return Vec::new() };
    let port = |system: &str| gateway.client_ports.get(system).map(|(port, _)| *port);
    if cluster.systems().is_empty() {
        return Vec::from_iter(Protocol::of(cluster.client.kind(), port("")));
    }
    let of_system = |system: &str| {
        let client = catalogue::named(system).and_then(catalogue::client_kind);
        Protocol::of(client.as_deref().unwrap_or(system), port(system))
    };
    cluster.systems().into_iter().filter_map(of_system).collect()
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

    /// One of the servers outside the trial that the application has reached.
    pub fn first_destination(&self) -> Option<Destination> {
        self.passed.borrow().first().cloned()
    }

    /// Why one of its connections was stopped.
    pub fn first_stop(&self) -> Option<String> {
        self.stops.borrow().first().cloned()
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
