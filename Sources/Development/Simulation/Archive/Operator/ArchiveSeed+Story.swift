internal import ApusPrimitives

extension ArchiveSeed {
    /// Runs in place of `run`: the story alone, on a new cluster.
    package func play(_ story: OperatorStory) throws(Violation) {
        defer { stopClients() }
        isHealed = true
        weather.percent = usualPercent
        try startCluster()
        try StoryRun(on: self).play(story, after: [])
    }

    /// Plays the seed's story after the audit. The seed's topic takes part, unless its retention would delete
    /// records meanwhile, or its open transaction would keep a job's position out of the catalogs.
    func playStory(_ story: OperatorStory) throws(Violation) {
        guard let clients = clients.take() else { return }
        let ledger = clients.ledger
        var history: [CopyLedger.Log] = []
        if case .unlimited = retention, story != .job || !clients.hasOpenTransaction {
            history = ledger.partitions.enumerated().map { index, partition in
                CopyLedger.Log(
                    topic: ledger.name, index: index, start: partition.start,
                    batches: partition.log.batches(from: partition.start).map(\.stored))
            }
        } else {
            try deleteTopic(ledger.id)
        }
        weather.percent = usualPercent
        try StoryRun(on: self).play(story, after: history)
    }

    /// Repeats an attempt until it succeeds, which it has to within the time for healing.
    func persist(_ what: @autoclosure () -> String, _ attempt: () throws(Violation) -> Bool)
        throws(Violation)
    {
        let limit = scene.agenda.now.adding(milliseconds: Self.healing)
        while try !attempt() {
            if scene.agenda.now > limit {
                scene.judge.accuse("not within \(Self.healing) ms: \(what())")
            }
            try scene.pass(milliseconds: 100)
        }
    }
}
