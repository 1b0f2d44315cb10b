internal import ApusMetadata
internal import ApusPrimitives

extension ArchiveSeed {
    /// Runs in place of `run`, without random faults. A follower returns after its leader has evicted what it lacks,
    /// and cannot reach the bucket at first. The writers go on.
    ///
    /// - Returns: the milliseconds from when it reaches the bucket until it is in sync.
    package func timeStraggler() throws(Violation) -> Int64 {
        defer { stopClients() }
        weather.percent = 0
        try begin()
        for writer in clients?.writers ?? [] { writer.isSteady = true }
        try scene.pass(milliseconds: 1000)
        let partition = { [scene] in scene.nodes.image?.topic(named: Self.topic)?.partitions.first }
        let id = partition()?.replicas.first { $0 != partition()?.leader }
        guard let id, let follower = scene.nodes.first(where: { $0.id == Int(id.rawValue) }) else {
            preconditionFailure("the seed has a single node")
        }
        follower.kill()
        try scene.pass(milliseconds: 10_000)
        weather.outages[follower.host] = .expiredCredentials
        follower.start()
        try scene.pass(milliseconds: Int64(5000 + random.below(1000)))
        scene.judge.require(
            partition()?.isr.contains(id) == false, "the follower has not needed the bucket")
        weather.outages = [:]
        let start = scene.agenda.now
        try scene.within(Self.healing, "the follower is in sync") {
            partition()?.isr.contains(id) == true
        }
        return scene.agenda.now.milliseconds(since: start)
    }
}
