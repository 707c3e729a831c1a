//! Partitions: some directed links between nodes carry nothing.
//!
//! Whether a partition had an effect is known only when it heals: the traffic that it blocked is counted.
//! Shapes are Jepsen's (jepsen.nemesis), with one-way cuts added, which its grudges allow too.

use crate::Colours;
use crate::kind::{Definition, Injection, Place, Selection};
use crate::target::{instances, minority, names, nodes_of};
use crate::wording::{self, thousands};
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{Cut, CutMode, Fault, FaultAction, FaultId, Link, Proof, Shape, Target};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;
use std::collections::BTreeSet;

pub(crate) const KIND: Definition = Definition {
    name: "partition",
    description: "cut links: halves, one node, majorities-ring, bridge, the leaders' side, one way",
    colours: Some(Colours { light: 0xdca41b, dark: 0xce9b31 }),
    describe,
    selection: Selection::Default,
    keys: &["shapes", "roles", "max-duration"],
    nodes_min: 2,
    targets: &[],
    duration_ms_min: DURATION_MS_MIN,
    can_be_short: false,
    deposes_leaders: true,
    injection: Injection::Links,
    support: |place| match place {
        Place::Simulation => Ok("messages on cut links are lost, or delayed until the partition is healed"),
        Place::Maelstrom => Ok("messages are dropped, duplicated or delayed"),
        Place::Bundled => Ok("a packet filter in each node's network namespace, or a proxy on each link"),
        Place::Local { .. } => Ok("a packet filter in each node's network namespace"),
        Place::Hosts | Place::Units => Ok("a dedicated packet filter table on each host"),
        Place::Compose => Ok("a packet filter in each container's network namespace, set by a sidecar"),
        Place::Kubernetes => Ok("a packet filter in each pod, set by a sidecar; also through Services"),
        Place::External => Ok("the `cut` and `reconnect` commands in `cluster.control`, for each link"),
        _ => Err(place.refusal()),
    },
    remedy: "root, and nftables or iptables",
    ..Definition::USUAL
};

/// A partition lasts at least so long: an election timeout of up to 2 s, and time to work under a new leader.
pub(crate) const DURATION_MS_MIN: u64 = 3_000;

/// The shapes that this many nodes can be cut into.
pub(crate) fn shapes(nodes: usize) -> &'static [Shape] {
    use Shape::{Bridge, Halves, MajoritiesRing, One, OneWay, Primaries};
    match nodes {
        0 | 1 => &[],
        2 => &[Halves, One, Primaries, OneWay],
        _ => &[Halves, One, MajoritiesRing, Bridge, Primaries, OneWay],
    }
}

/// How many nodes a partition of this shape separates from the majority.
pub(crate) fn load(shape: Shape, nodes: usize) -> usize {
    if shape == Shape::One { 1 } else { smaller_half(nodes) }
}

/// Draws a partition of this shape.
///
/// # Panics
/// When these nodes cannot be partitioned in this shape; see `shapes`.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], shape: Shape) -> Fault {
    FaultAction::Partition { shape, cut: cut(rng, nodes, shape), manner: CutMode::Drop }.into()
}

/// Draws the links of a partition; see [`draw`].
pub(crate) fn cut(rng: &mut Rng, nodes: &[NodeId], shape: Shape) -> Cut {
    assert!(
        shapes(nodes.len()).contains(&shape),
        "{} nodes cannot form the partition {shape:?}",
        nodes.len()
    );
    let mut order = nodes.to_vec();
    rng.shuffle(&mut order);
    match shape {
        Shape::Halves => Cut::Links(between(order.split_at(smaller_half(nodes.len())))),
        Shape::One => Cut::Links(between(order.split_at(1))),
        Shape::MajoritiesRing => Cut::Links(ring(&order)),
        Shape::Bridge => {
            let others = &order[1..];
            Cut::Links(between(others.split_at(others.len() / 2)))
        }
        Shape::Primaries => {
            order.truncate(rng.below(smaller_half(nodes.len()) as u64) as usize);
            Cut::Primaries { companions: order }
        }
        Shape::OneWay => Cut::Links(one_way(rng, &order)),
    }
}

/// The same partition, which resets connections instead of dropping packets.
pub(crate) fn with_resets(mut fault: Fault) -> Fault {
    if let Some(manner) = fault.mode_mut() {
        *manner = CutMode::Reset;
    }
    fault
}

/// The size of the smaller of two halves, which is a minority also when the number of nodes is even:
/// otherwise neither side could make progress, and the trial would test nothing.
fn smaller_half(nodes: usize) -> usize {
    minority(nodes).max(1)
}

/// All links from one side to the other.
fn towards(from: &[NodeId], to: &[NodeId]) -> Vec<Link> {
    let link = |a: &NodeId, b: &NodeId| Link { from: a.clone(), to: b.clone() };
    from.iter().flat_map(|a| to.iter().map(move |b| link(a, b))).collect()
}

/// All links between two sides, both ways.
fn between((a, b): (&[NodeId], &[NodeId])) -> Vec<Link> {
    let mut links = towards(a, b);
    links.extend(towards(b, a));
    links
}

/// Each node is connected to its nearest neighbours on a ring, as many as make a majority with itself, and
/// one more if the number of neighbours would differ between the two sides. Of three nodes, each receives
/// only from the one before it.
fn ring(order: &[NodeId]) -> Vec<Link> {
    let count = order.len();
    let reach = (count / 2).div_ceil(2);
    let is_connected = |from: usize, to: usize| {
        let ahead = (to + count - from) % count;
        if count == 3 { ahead <= 1 } else { ahead <= reach || count - ahead <= reach }
    };
    let pairs = (0..count).flat_map(|from| (0..count).map(move |to| (from, to)));
    let cut = pairs.filter(|&(from, to)| !is_connected(from, to));
    cut.map(|(from, to)| Link { from: order[from].clone(), to: order[to].clone() }).collect()
}

/// The smaller half (or one node) cannot send to the others, or cannot receive from them.
fn one_way(rng: &mut Rng, order: &[NodeId]) -> Vec<Link> {
    let side = if rng.chance(1, 2) { smaller_half(order.len()) } else { 1 };
    let (few, rest) = order.split_at(side);
    if rng.chance(1, 2) { towards(few, rest) } else { towards(rest, few) }
}

/// A partition that is resolved to links, from its injection until it heals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LinkCut {
    /// The affected nodes.
    pub nodes: Vec<NodeId>,
    /// The links that are cut.
    pub links: Vec<Link>,
    /// What happens to the traffic.
    pub manner: CutMode,
}

/// Resolves a cut to links: the leaders of these roles are looked up now.
pub(crate) async fn resolve(
    cluster: &dyn Cluster,
    cut: &Cut,
    manner: CutMode,
    roles: &[String],
) -> Result<LinkCut, Cause> {
    match cut {
        Cut::Links(links) => {
            let ends: BTreeSet<&NodeId> = links.iter().flat_map(|link| [&link.from, &link.to]).collect();
            if let Some(unknown) = ends.iter().find(|node| !cluster.nodes().contains(node)) {
                return Err(format!("{unknown} is not a node of this cluster").into());
            }
            let nodes = cluster.nodes().iter().filter(|node| ends.contains(node)).cloned().collect();
            Ok(LinkCut { nodes, links: links.clone(), manner })
        }
        Cut::Primaries { companions } => {
            let size = smaller_half(cluster.nodes().len());
            let mut side = nodes_of(&instances(cluster, &Target::Primaries, roles).await?);
            let known = companions.iter().filter(|node| cluster.nodes().contains(node));
            let more: Vec<_> = known.filter(|node| !side.contains(node)).cloned().collect();
            side.extend(more);
            side.truncate(size);
            let rest: Vec<_> = cluster.nodes().iter().filter(|node| !side.contains(node)).cloned().collect();
            Ok(LinkCut { links: between((&side, &rest)), nodes: side, manner })
        }
    }
}

/// Cuts the links.
pub(crate) async fn inject(cluster: &dyn Cluster, id: FaultId, link_cut: &LinkCut) -> Result<Proof, Cause> {
    match link_cut.manner {
        CutMode::Drop => cluster.cut(id, &link_cut.links).await?,
        CutMode::Reset => cluster.reset(id, &link_cut.links).await?,
    }
    Ok(proof(
        link_cut,
        false,
        format!("{}; blocked traffic is counted when the fault heals", extent(link_cut)),
    ))
}

/// Restores the links, unless another fault cuts them too.
pub(crate) async fn heal(cluster: &dyn Cluster, id: FaultId, link_cut: &LinkCut) -> Result<Proof, Cause> {
    let count = cluster.mend(id).await?.count;
    let blocked = match count {
        0 => "no traffic was blocked".to_owned(),
        1 => "traffic blocked once".to_owned(),
        _ => format!("traffic blocked {} times", thousands(count)),
    };
    Ok(proof(link_cut, count > 0, format!("{}; {blocked}", extent(link_cut))))
}

fn proof(link_cut: &LinkCut, hit: bool, text: String) -> Proof {
    Proof { nodes: link_cut.nodes.clone(), links: link_cut.links.clone(), hit, text }
}

fn extent(link_cut: &LinkCut) -> String {
    let mode = match link_cut.manner {
        CutMode::Drop => "cut",
        CutMode::Reset => "cut with resets",
    };
    format!("{} links {mode} at {}", link_cut.links.len(), names(&link_cut.nodes))
}

fn describe(fault: &Fault) -> Option<String> {
    let how = if fault.mode() == Some(CutMode::Reset) { ", with connections reset" } else { "" };
    Some(match fault.partition()? {
        (shape, Cut::Links(links)) => format!("{}: {}{how}", shape_name(shape), wording::links(links)),
        (_, Cut::Primaries { .. }) => format!("the leaders' side{how}"),
    })
}

fn shape_name(shape: Shape) -> &'static str {
    match shape {
        Shape::Halves => "halves",
        Shape::One => "one node",
        Shape::MajoritiesRing => "majorities in a ring",
        Shape::Bridge => "bridge",
        Shape::Primaries => "the leaders' side",
        Shape::OneWay => "one way",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeCluster, Trial, block_on, cut_links};
    use elenchus_core::random::Seed;
    use std::collections::BTreeSet;

    const ALL: [Shape; 6] =
        [Shape::Halves, Shape::One, Shape::MajoritiesRing, Shape::Bridge, Shape::Primaries, Shape::OneWay];

    fn links(nodes: usize, shape: Shape, seed: u64) -> Option<Vec<Link>> {
        let drawn = draw(&mut Seed(seed).rng(), &NodeId::numbered(nodes), shape);
        match drawn.action {
            FaultAction::Partition { cut: Cut::Links(links), .. } => Some(links),
            _ => None,
        }
    }

    /// The nodes that each node receives from, itself included.
    fn receives_from(nodes: usize, cut: &[Link]) -> Vec<BTreeSet<NodeId>> {
        let all = NodeId::numbered(nodes);
        let senders = |to: &NodeId| {
            let is_cut = |from: &NodeId| cut.contains(&Link { from: from.clone(), to: to.clone() });
            all.iter().filter(|from| !is_cut(from)).cloned().collect()
        };
        all.iter().map(senders).collect()
    }

    #[test]
    fn no_link_is_cut_twice_or_from_a_node_to_itself() {
        for (nodes, seed) in (2..=9).flat_map(|nodes| (0..30).map(move |seed| (nodes, seed))) {
            for &shape in shapes(nodes) {
                let Some(cut) = links(nodes, shape, seed) else { continue };
                let distinct: BTreeSet<_> = cut.iter().collect();
                assert_eq!(distinct.len(), cut.len(), "{shape:?} of {nodes}");
                assert!(
                    !cut.is_empty() && cut.iter().all(|link| link.from != link.to),
                    "{shape:?} of {nodes}"
                );
            }
        }
    }

    #[test]
    fn halves_leave_a_majority_and_cut_both_ways() {
        for nodes in 2..=9 {
            let senders = receives_from(nodes, &links(nodes, Shape::Halves, 3).expect("links"));
            let sizes: BTreeSet<usize> = senders.iter().map(BTreeSet::len).collect();
            assert_eq!(sizes, [smaller_half(nodes), nodes - smaller_half(nodes)].into_iter().collect());
            assert!(nodes == 2 || *sizes.last().expect("two sides") > nodes / 2);
        }
        assert_eq!(links(5, Shape::Halves, 3).expect("links").len(), 12);
    }

    #[test]
    fn one_node_is_isolated() {
        let senders = receives_from(5, &links(5, Shape::One, 9).expect("links"));
        assert_eq!(senders.iter().filter(|side| side.len() == 1).count(), 1);
        assert_eq!(senders.iter().filter(|side| side.len() == 4).count(), 4);
    }

    #[test]
    fn on_a_ring_each_node_receives_from_a_different_majority() {
        for nodes in 3..=12 {
            let senders = receives_from(nodes, &links(nodes, Shape::MajoritiesRing, 4).expect("links"));
            assert!(
                senders.iter().all(|side| side.len() > nodes / 2 && side.len() < nodes),
                "{nodes}: {senders:?}"
            );
            assert_eq!(senders.iter().collect::<BTreeSet<_>>().len(), nodes, "{nodes}: {senders:?}");
        }
        let of_five = receives_from(5, &links(5, Shape::MajoritiesRing, 4).expect("links"));
        assert!(of_five.iter().all(|side| side.len() == 3), "as in Jepsen: {of_five:?}");
    }

    #[test]
    fn a_bridge_is_connected_to_both_halves() {
        for nodes in [3, 4, 5, 7] {
            let senders = receives_from(nodes, &links(nodes, Shape::Bridge, 2).expect("links"));
            assert_eq!(senders.iter().filter(|side| side.len() == nodes).count(), 1);
            assert!(senders.iter().all(|side| side.len() > 1));
        }
    }

    #[test]
    fn one_way_cuts_keep_the_opposite_direction() {
        let mut sizes = BTreeSet::new();
        for seed in 0..50 {
            let cut = links(5, Shape::OneWay, seed).expect("links");
            assert!(cut.iter().all(|l| !cut.contains(&Link { from: l.to.clone(), to: l.from.clone() })));
            let senders: BTreeSet<_> = cut.iter().map(|link| &link.from).collect();
            sizes.insert((senders.len(), cut.len()));
        }
        assert_eq!(sizes, [(1, 4), (4, 4), (2, 6), (3, 6)].into_iter().collect());
    }

    #[test]
    fn the_seed_determines_the_partition() {
        for shape in ALL {
            let again = |seed: u64| draw(&mut Seed(seed).rng(), &NodeId::numbered(5), shape);
            assert_eq!(again(5), again(5));
            assert!((0..20).any(|seed| again(seed) != again(5)));
        }
    }

    #[test]
    fn the_leaders_side_stays_a_minority() {
        let cluster = FakeCluster::new(5);
        let companions = NodeId::numbered(5);
        cluster.set_leaders(&["n4"]);
        let link_cut = block_on(resolve(&cluster, &Cut::Primaries { companions }, CutMode::Drop, &[]))
            .expect("a leader");
        assert_eq!(names(&link_cut.nodes), "n4, n1");
        assert_eq!(link_cut.links.len(), 12);
        cluster.set_leaders(&["n2", "n3", "n5"]);
        let link_cut =
            block_on(resolve(&cluster, &Cut::Primaries { companions: vec![] }, CutMode::Drop, &[]))
                .expect("leaders");
        assert_eq!(names(&link_cut.nodes), "n2, n3");
        cluster.set_leaders(&[]);
        let no_leader = block_on(resolve(
            &cluster,
            &Cut::Primaries { companions: NodeId::numbered(1) },
            CutMode::Drop,
            &[],
        ));
        assert_eq!(no_leader, Err("no node reports that it is the leader".into()));
    }

    #[test]
    fn the_proof_of_a_partition_by_resets_names_them() {
        let trial = Trial::new();
        let reset = with_resets(cut_links(&[("n1", "n2")]));
        assert_eq!(
            trial.inject(0, &reset).text,
            "1 links cut with resets at n1, n2; blocked traffic is counted when the fault heals"
        );
        assert!(trial.cluster.calls.borrow().iter().any(|call| call.starts_with("reset")));
        assert!(trial.heal(0).hit);
    }

    #[test]
    fn a_partition_is_proven_when_it_heals() {
        let trial = Trial::new();
        let injected = trial.inject(0, &cut_links(&[("n1", "n2"), ("n3", "n2")]));
        assert!(!injected.hit && injected.text.contains("counted when the fault heals"), "{}", injected.text);
        assert_eq!((injected.links.len(), names(&injected.nodes).as_str()), (2, "n1, n2, n3"));
        trial.cluster.affected.set(1204);
        let healed = trial.heal(0);
        assert!(healed.hit && healed.text.contains("traffic blocked 1,204 times"), "{}", healed.text);
        assert!(trial.cluster.is_healthy());
        trial.inject(1, &cut_links(&[("n1", "n2")]));
        trial.cluster.affected.set(0);
        assert!(!trial.heal(1).hit, "no traffic was blocked");
    }
}
