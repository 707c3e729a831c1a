#[tokio::test]
async fn the_map_is_linearizable() {
    let (map, recorder) = (Arc::new(Map::default()), elenchus_checkers::Recorder::new());
    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..4 {
        let (map, mut client) = (map.clone(), recorder.client());
        tasks.spawn(async move {
            for (key, value) in (0..100).map(|n| (n % 3, task * 100 + n)) {
                client.invoke((key, value)).ok(map.insert(key, value).await);
            }
        });
    }
    tasks.join_all().await;
    recorder.assert_linearizable(BTreeMap::new(), |map, &(key, value)| map.insert(key, value));
}
