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

/// Compares what a job commits with the results of its model.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class JobLedger: @unchecked Sendable {
    private let expected: [JobResult]
    private let judge: Judge
    /// How often each result is still to come. It has no zeros.
    private var missing: [JobResult: Int] = [:]
    /// The offset after what has been compared.
    private(set) var positions: [JobResult.Topic: Int64] = [:]
    /// How often the job's handlers have given a result, committed or not.
    var activity = 0
    /// Whether the next handler that gives a result is to throw.
    var failsOnce = false

    init(expecting expected: [JobResult], judge: Judge) {
        (self.expected, self.judge) = (expected, judge)
        for result in expected { missing[result, default: 0] += 1 }
    }

    var isComplete: Bool { missing.isEmpty }

    /// Whether all records of `JobPlan.extra` have been handled.
    var hasExtraInput: Bool { !missing.keys.contains { $0.key.hasPrefix(JobPlan.extra) } }

    var shortfall: String {
        let first = expected.lazy.filter { self.missing[$0] != nil }.prefix(3)
        return "\(missing.values.reduce(0, +)) of \(expected.count) are missing: \(Array(first))"
    }

    func observed(_ result: JobResult, at offset: Int64) {
        positions[result.topic] = offset + 1
        if result.key.hasPrefix(JobPlan.spare) { return }
        if let count = missing[result] {
            missing[result] = count > 1 ? count - 1 : nil
        } else if expected.contains(result) {
            judge.accuse("the job has committed \(result) once too often")
        } else {
            let next = expected.first { $0.key == result.key && missing[$0] != nil }
            judge.accuse(
                "the job has committed \(result), and the model's next with that key is "
                    + (next?.description ?? "none"))
        }
    }
}
