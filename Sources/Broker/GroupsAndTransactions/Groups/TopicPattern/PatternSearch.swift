internal import ApusMetadata
internal import ApusPatterns
internal import ApusPrimitives

/// Compares one pattern with all topic names, a slice at a time. It can pause inside a name.
///
/// Internal topics are left out: a consumer of everything does not mean its own offsets.
struct PatternSearch: Sendable {
    enum Outcome: Equatable, Sendable {
        /// Ascending.
        case topics([String])
        /// The pattern takes far longer than usual ones do.
        case tooExpensive
    }

    /// The work for one step of a shard, in instructions of a pattern.
    static let slice = 16_000
    /// What taking up a name counts as.
    private static let stepsPerName = 32
    /// What reading a byte of the pattern, and making one instruction, count as.
    private static let (stepsPerSourceByte, stepsPerInstruction) = (32, 4)
    /// What each byte of a name adds to `allowance`. `.*a.*` takes up to six.
    private static let allowancePerByte = 16

    /// nil for a pattern that cannot be read. The log may bring one from Kafka; it matches nothing.
    private var run: PatternRun?
    private var names: SortedKeys<ExactString>.Iterator
    /// The name that `run` is in.
    private var name: String?
    private var found: [String] = []
    /// The search is given up after this many instructions.
    private var allowance = 1_000_000

    /// The least that `init` takes from the budget.
    static func cost(ofReading pattern: String) -> Int { pattern.utf8.count * stepsPerSourceByte }

    init(for pattern: String, in names: SortedKeys<ExactString>, budget: inout Int) {
        let program = (try? TopicPattern(pattern))?.program
        run = program.map(PatternRun.init)
        self.names = names.makeIterator()
        budget -= Self.cost(ofReading: pattern)
        budget -= (program?.size ?? 0) * Self.stepsPerInstruction
    }

    /// Goes on until the budget is spent. It is overdrawn by the work for one byte at most.
    ///
    /// - Returns: nil if there is more to do.
    mutating func advance(budget: inout Int) -> Outcome? {
        guard var run = run.take() else { return .topics([]) }
        defer { self.run = run }
        while budget > 0 {
            let before = run.steps
            if let name {
                if let isMatch = run.resume(until: before + budget) {
                    if isMatch, !TopicName.isInternal(name) { found.append(name) }
                    self.name = nil
                }
            } else {
                guard let next = names.next()?.text else { return .topics(found) }
                name = next
                run.begin(next)
                allowance += next.utf8.count * Self.allowancePerByte
                budget -= Self.stepsPerName
            }
            budget -= run.steps - before
            if run.steps > allowance { return .tooExpensive }
        }
        return nil
    }
}
