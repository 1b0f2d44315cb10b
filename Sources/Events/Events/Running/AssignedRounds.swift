internal import ApusPrimitives

/// The `StageRounds` of one assignment, one for each of the stage's threads. Each has its own partition
/// numbers, and their output is committed together. It is used only between rounds.
struct AssignedRounds {
    let all: [StageRounds]

    /// In the order of their numbers.
    var partitions: [OwnedPartition] { all.flatMap(\.partitions).sorted { $0.number < $1.number } }
    var inputs: [InputMerge.Input] { all.flatMap(\.merge.inputs) }
    var failed: StageRounds? { all.first { $0.failure != nil } }
    var watchedPlaces: [Place] { Set(all.flatMap(\.merge.watchedPlaces)).sorted() }
    /// The records that have been handled since the last commit.
    var handledCount: Int { all.reduce(0) { $0 + $1.context.effects.counts.handled } }

    var summary: RoundsSummary {
        let merges = all.map(\.merge)
        let partitions = all.flatMap(\.partitions)
        return RoundsSummary(
            hasFailure: failed != nil,
            isUnfinished: all.contains(where: \.isUnfinished)
                || partitions.contains(where: \.mayBeDue),
            hasRecords: merges.contains(where: \.hasRecords),
            ordersInputs: merges.contains(where: \.waits),
            needsEnds: merges.contains(where: \.needsEnds),
            isAtTargets: merges.allSatisfy(\.isAtTargets),
            awaited: merges.compactMap(\.awaited).first,
            wakeUpTime: partitions.compactMap(\.clock.wakeUpTime).min())
    }

    /// Gives the ends to all rounds, except those that have not waited long for their present ones.
    func setEnds(_ ends: [Place: Int64], askedAt time: MonotonicTime) {
        for rounds in all {
            let patience = rounds.endsTime.adding(milliseconds: StageMachine.longWaitMilliseconds)
            guard rounds.merge.awaited == nil || rounds.merge.needsEnds || time > patience else {
                continue
            }
            rounds.merge.setEnds(ends)
            rounds.endsTime = time
        }
    }

    func takeCounts() -> JobBoard.Counts {
        all.reduce(JobBoard.Counts()) { $0 + exchange(&$1.context.effects.counts, with: .init()) }
    }
}
