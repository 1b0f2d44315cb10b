internal import ApusEvents

/// A record that a job has to commit.
struct JobResult: Hashable, Sendable, CustomStringConvertible {
    enum Topic: String, CaseIterable {
        case results
        case late
        case dead
    }

    let topic: Topic
    /// In `results` it begins with the name of the declaration.
    let key: String
    let value: JobValue
    /// nil for a dead letter, which has the time at which it was written.
    let time: Int64?

    var description: String {
        "\(topic) \"\(key)\": \(value)" + (time.map { " at \($0)" } ?? "")
    }
}

extension [JobResult] {
    /// How often it has each result.
    var counts: [JobResult: Int] { Dictionary(map { ($0, 1) }, uniquingKeysWith: +) }
}

/// Compares what a job commits with the results of its model.
///
/// After a restore the job's warnings may come late. So from then on a repeated result is only noted, and judged at the
/// reset or at the end. A wrong result is never excused, even if the job refuses to go on afterwards.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class JobLedger: @unchecked Sendable {
    /// What a restore has left, as far as it lets the job refuse or repeat.
    struct Restored {
        /// Whether an input is older than a state, or the job has passed only aborted records of a restored one.
        var mayDiverge = false
        /// Whether the job has steps, and its parts may be from different moments.
        var mayMixSteps = false
        /// Whether a restored state is empty.
        var hasEmptyState = false
        /// Whether a restored state has only a part of a transaction.
        var hasTornState = false
        /// Whether a restored input has the same record twice in a partition.
        var hasEqualRecords = false
        /// Whether nothing shows that the job, or one of its steps, has ever run: it has no state and no position.
        var looksNew = false

        func allows(_ refusal: EventLogError.Refusal) -> Bool {
            switch refusal {
            case .lostState: hasEmptyState
            case .tornState: hasTornState
            case .lostRekeyedRecords: mayMixSteps
            case .divergedInput: mayDiverge
            case .ambiguousInput: hasEqualRecords
            default: false
            }
        }
    }

    /// What is known between a restore and the reset, if there is one.
    private struct Aftermath {
        let restored: Restored
        /// The results that the restored outputs have. Each may come once more.
        var repeatable: [JobResult: Int]
        /// The results that the restore has taken from the outputs.
        let lost: [JobResult: Int]
        var repeats: [JobResult] = []
        var hasWarnedOfRepeats = false
        var lackingTopics: Set<JobResult.Topic> = []
    }

    private let judge: Judge
    private var expected: [JobResult] = []
    private var committed: [JobResult: Int] = [:]
    /// How often each result is still to come. It has no zeros.
    private var missing: [JobResult: Int] = [:]
    private var aftermath: Aftermath?
    /// The offset after what has been compared.
    private(set) var positions: [JobResult.Topic: Int64] = [:]
    /// Why the job has asked for `log.reset(job)`; nil if it has not.
    private(set) var refusal: String?
    /// How often the job's handlers have given a result, committed or not.
    var activity = 0
    /// Whether the next handler that gives a result is to throw.
    var failsOnce = false

    init(expecting expected: [JobResult], judge: Judge) {
        self.judge = judge
        expect(expected)
    }

    /// Replaces the model's results. Those that are committed already need not come again.
    func expect(_ results: [JobResult]) {
        expected = results
        missing = Self.subtracting(committed, from: results.counts)
    }

    private static func subtracting(_ some: [JobResult: Int], from all: [JobResult: Int])
        -> [JobResult: Int]
    {
        all.merging(some.mapValues { -$0 }, uniquingKeysWith: +).filter { $0.value > 0 }
    }

    var isComplete: Bool {
        guard let aftermath else { return missing.isEmpty }
        return missing.allSatisfy {
            aftermath.lackingTopics.contains($0.topic) && $1 <= aftermath.lost[$0] ?? 0
        }
    }

    /// Whether all records of `JobPlan.extra` have been handled.
    var hasExtraInput: Bool { !missing.keys.contains { $0.key.hasPrefix(JobPlan.extra) } }

    var shortfall: String {
        let first = expected.lazy.filter { self.missing[$0] != nil }.prefix(3)
        let lost = missing.keys.count { aftermath?.lost[$0] != nil }
        return "\(missing.values.reduce(0, +)) of \(expected.count) are missing: \(Array(first))"
            + (lost > 0 ? "; the restore has taken \(lost) of them" : "")
    }

    func observed(_ result: JobResult, at offset: Int64) {
        positions[result.topic] = offset + 1
        if result.key.hasPrefix(JobPlan.spare) { return }
        committed[result, default: 0] += 1
        if let count = missing[result] {
            missing[result] = count > 1 ? count - 1 : nil
        } else if aftermath?.repeatable[result] ?? 0 > 0, expected.contains(result) {
            aftermath?.repeatable[result]? -= 1
            aftermath?.repeats.append(result)
        } else {
            judge.accuse((aftermath == nil ? "" : "after the restore ") + mistake(result))
        }
    }

    private func mistake(_ result: JobResult) -> String {
        if expected.contains(result) { return "the job has committed \(result) once too often" }
        let next = expected.first { $0.key == result.key && missing[$0] != nil }
        return "the job has committed \(result), and the model's next with that key is "
            + (next?.description ?? "none")
    }

    // MARK: Restores

    /// - Parameter outputs: all that the outputs have now, in the order of their offsets.
    func didRestore(
        outputs: [(result: JobResult, offset: Int64)], expecting results: [JobResult],
        _ restored: Restored
    ) {
        let present = outputs.map(\.result).counts
        aftermath = Aftermath(
            restored: restored, repeatable: present,
            lost: Self.subtracting(present, from: committed))
        committed = present
        positions = Dictionary(outputs.map { ($0.result.topic, $0.offset + 1) }) { $1 }
        expect(results)
    }

    /// Returns whether a run may end with this error.
    func admitsRefusal(_ error: EventLogError) -> Bool {
        guard let reason = error.refusal, aftermath?.restored.allows(reason) == true else {
            return false
        }
        // The instances try again and again until the reset.
        judge.excuse(.refusedRestore, if: refusal == nil)
        refusal = refusal ?? error.message
        return true
    }

    func warned(_ warning: ProgressWarning) {
        switch warning {
        case .repeatsResults: aftermath?.hasWarnedOfRepeats = true
        case .lacksResults(let name):
            if let topic = JobResult.Topic(rawValue: name) {
                aftermath?.lackingTopics.insert(topic)
            }
        case .differsFromInput: break
        }
    }

    /// The job has been reset, so it has to commit all results again, and nothing else.
    func didReset() {
        judgeRepeats()
        aftermath = nil
        refusal = nil
        committed = [:]
        expect(expected)
    }

    /// Judges a job that has gone on after a restore. Returns false if there was none, or the job was reset.
    func settle() -> Bool {
        guard aftermath != nil else { return false }
        judge.excuse(.lackingResult, if: !missing.isEmpty)
        judgeRepeats()
        return true
    }

    private func judgeRepeats() {
        guard let aftermath, let first = aftermath.repeats.first else { return }
        judge.require(
            judge.excuse(.repeatedResult, if: aftermath.hasWarnedOfRepeats)
                || judge.excuse(.repeatedByNewJob, if: aftermath.restored.looksNew),
            "after the restore the job has repeated \(first) without a warning")
    }
}
