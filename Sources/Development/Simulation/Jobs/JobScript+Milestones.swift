extension JobScript {
    /// Those that a run reaches whatever its timing is.
    var milestones: [Milestone: Int] {
        var milestones = restore?.milestones(of: plan) ?? [:]
        milestones[nodes == 0 ? .stores : nodes == 1 ? .brokers : .clusters] = 1
        milestones[.steps] = plan.stepTopics(in: versions[versions.count - 1]).count
        milestones[.ownTopics] = plan.hasLoop ? 1 : 0
        milestones[.severalThreads] = plan.threads > 1 ? 1 : 0
        milestones[.aggregates] = plan.stages.flatMap(\.declarations).count {
            if case .windows = $0.operation { $0.aggregates } else { false }
        }
        milestones[plan.hasFutureTolerance ? .futureRecordsWithTolerance : .futureRecords] =
            steps.writes.filter { !$0.isAborted }.flatMap(\.records).count(
                where: \.isFromFuture)
        if ending != .open {
            milestones[ending == .quiet ? .resultsByTheClock : .resultsAtTheEnd] =
                finalResults.count - results.count
        }
        if plan.hasQuietAfter {
            milestones[.quietResults] = JobModel.countQuiet(
                results, of: plan, from: steps.writes)
        }
        for result in results {
            let milestone: Milestone? =
                switch result.topic {
                case .late: .lateRecords
                case .dead: .deadLetters
                case .results where result.key.hasSuffix("right alone"): .outerJoins
                case .results where result.key.hasSuffix("alone"): .unmatchedRecords
                case .results where result.key.hasPrefix("join"): .joinedPairs
                case .results where result.key.hasPrefix("windows"): .windowResults
                case .results where result.key.hasPrefix("reminder"): .timers
                case .results: nil
                }
            if let milestone { milestones[milestone, default: 0] += 1 }
        }
        return milestones.filter { $0.value > 0 }
    }
}

extension JobRestore {
    fileprivate func milestones(of plan: JobPlan) -> [Milestone: Int] {
        var milestones: [Milestone: Int] = [.restoredDisks: disk == nil ? 0 : 1]
        if case .restored = positions { milestones[.restoredPositions] = 1 }
        for topic in topics.keys {
            let isOutput = JobResult.Topic(rawValue: topic) != nil
            let isOwn = plan.ownTopics.contains(topic)
            milestones[isOutput ? .restoredOutputs : isOwn ? .restoredStates : .restoredInputs] = 1
        }
        return milestones
    }
}
