import elenchus

from settings import Settings

cluster = elenchus.fixture("--system", "etcd")


def test_isolated_leader_returns_no_stale_value(cluster: elenchus.Cluster) -> None:
    old = cluster.leader()
    Settings(old.address).put("colour", "red")
    assert Settings(old.address).get("colour") == "red"
    with cluster.partition(old):
        new = cluster.leader(other_than=old)
        Settings(new.address).put("colour", "blue")
        assert Settings(old.address).get("colour") != "red"
