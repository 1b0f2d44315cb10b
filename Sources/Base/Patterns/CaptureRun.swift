/// Finds a match with its groups.
///
/// All threads go through the text in step, ordered by preference. If two reach the same instruction, only the preferred one goes on.
/// Bound: the text's length times the program's size, with a copy of the marks for each `mark`.
struct CaptureRun {
    /// Which match is wanted.
    enum Choice {
        /// The one at the start that a backtracking matcher would find first.
        case preferred
        /// Of those that begin first, anywhere in the text.
        case longest, shortest
        /// Whichever ends first. It has no marks.
        case any
    }

    /// Group `n` lies between the byte positions at `2n` and `2n + 1`, and group 0 is the match. They are -1 for a group that
    /// took no part.
    typealias Marks = [Int]
    private typealias Thread = (place: Int, marks: Marks)

    private let program: PatternProgram
    private let choice: Choice
    private let text: [UInt8]
    private let blank: Marks
    private var position = 0
    /// The next thread to run is the last.
    private var pending: [Thread] = []
    /// Those that have taken the character at `position`, the preferred one first.
    private var advanced: [Thread] = []
    /// The last position at which each instruction was reached.
    private var reached: [Int]
    private var best: Marks?

    /// - Parameter text: valid UTF-8.
    init(_ program: PatternProgram, groups: Int, _ choice: Choice, in text: [UInt8]) {
        self.program = program
        self.choice = choice
        self.text = text
        blank = Marks(repeating: -1, count: choice == .any ? 0 : 2 * groups + 2)
        reached = Array(repeating: -1, count: program.size)
    }

    /// Call it once. A `start` within a character stands for the next one.
    ///
    /// - Parameter charge: gets the steps for each character, and throws to stop the search.
    mutating func match<Failure: Error>(
        from start: Int = 0, charge: (Int) throws(Failure) -> Void
    ) throws(Failure) -> Marks? {
        position = text[start...].firstIndex { !UTF8.isContinuation($0) } ?? text.count
        try charge(program.size)
        while true {
            if best == nil, choice != .preferred || position == start {
                pending.append((0, marking(0, in: blank)))
            }
            while let thread = advanced.popLast() { pending.append(thread) }
            if pending.isEmpty { return best }
            let scalar = text.scalar(at: position)
            try charge(runPending(before: scalar))
            guard let scalar else { return best }
            position += UTF8.width(scalar)
        }
    }

    private func marking(_ index: Int, in marks: consuming Marks) -> Marks {
        if choice != .any { marks[index] = position }
        return marks
    }

    /// Runs each thread until it has taken the character or has ended. Returns the steps.
    private mutating func runPending(before scalar: Unicode.Scalar?) -> Int {
        var steps = 0
        while let (place, marks) = pending.popLast() {
            steps += 8
            if reached[place] == position { continue }
            if let best, marks[0] >= best[0] + (choice == .shortest ? 0 : 1) { continue }
            reached[place] = position
            switch program.instructions[place] {
            case .take(let set):
                guard let scalar else { continue }
                if scalar.isASCII {
                    if set.contains(UInt8(scalar.value)) { advanced.append((place + 1, marks)) }
                } else if let wide = program.wide[place] {
                    steps += wide.cost
                    if wide.contains(scalar) { advanced.append((place + 1, marks)) }
                }
            case .require(let assertion):
                if assertion.holds(in: text, at: position) { pending.append((place + 1, marks)) }
            case .jump(let target): pending.append((target, marks))
            case .fork(let first, let second):
                pending.append((second, marks))
                pending.append((first, marks))
            case .mark(let index):
                steps += 4 * blank.count
                pending.append((place + 1, marking(index, in: marks)))
            case .accept:
                steps += 4 * blank.count
                best = marking(1, in: marks)
                if choice == .preferred || choice == .any { pending.removeAll() }
                if choice == .any { advanced.removeAll() }
            }
        }
        return steps
    }
}
