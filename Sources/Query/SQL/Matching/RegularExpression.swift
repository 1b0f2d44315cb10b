/// A regular expression as an automaton. All its threads go through the text in step, so a search never backtracks.
///
/// Of the matches that begin first it finds the longest, or the shortest if its first quantifier is lazy.
struct RegularExpression {
    /// Where the match and each group begin and end, in pairs. A group that took no part has -1.
    typealias Marks = [Int]

    private enum Instruction {
        case take(ScalarSet)
        case require(RegularSyntax.Boundary)
        case mark(Int)
        case jump(Int)
        /// The first is preferred.
        case fork(Int, Int)
        case accept
    }

    private typealias Thread = (at: Int, marks: Marks)

    private static let mostParts = 10_000

    let groupCount: Int
    private let prefersShortest: Bool
    private var program: [Instruction] = []
    /// Of the syntax, counted at each repeat. Some make no instruction.
    private(set) var partCount = 0

    init(_ pattern: String, flags: String) throws(Failure) {
        guard pattern.utf8.count <= Self.mostParts else {
            throw RegularParser.mistake("more than \(Self.mostParts) bytes")
        }
        var parser = try RegularParser(pattern, flags: flags)
        let syntax = try parser.parse()
        groupCount = parser.groupCount
        prefersShortest = syntax.prefersShortest ?? false
        try add(.group(0, syntax))
        program.append(.accept)
    }

    // MARK: Building

    private mutating func add(_ syntax: RegularSyntax) throws(Failure) {
        partCount += 1
        guard partCount <= Self.mostParts else {
            throw RegularParser.mistake("more than \(Self.mostParts) parts with its repeats")
        }
        switch syntax {
        case .scalar(let set): program.append(.take(set))
        case .boundary(let boundary): program.append(.require(boundary))
        case .sequence(let parts): for part in parts { try add(part) }
        case .group(let number, let inner):
            program.append(.mark(2 * number))
            try add(inner)
            program.append(.mark(2 * number + 1))
        case .alternatives(let choices): try add(choices: choices)
        case .repetition(let inner, let least, let most, let isLazy):
            for _ in 0..<least { try add(inner) }
            try add(optional: inner, times: most.map { $0 - least }, isLazy: isLazy)
        }
    }

    /// Returns the index of an instruction that is filled in later.
    private mutating func reserve() -> Int {
        program.append(.accept)
        return program.count - 1
    }

    private mutating func add(choices: [RegularSyntax]) throws(Failure) {
        var exits: [Int] = []
        for choice in choices.dropLast() {
            let fork = reserve()
            try add(choice)
            exits.append(reserve())
            program[fork] = .fork(fork + 1, program.count)
        }
        try add(choices[choices.count - 1])
        for exit in exits { program[exit] = .jump(program.count) }
    }

    /// - Parameter times: nil for any number.
    private mutating func add(optional inner: RegularSyntax, times: Int?, isLazy: Bool)
        throws(Failure)
    {
        var forks: [Int] = []
        for _ in 0..<(times ?? 1) {
            forks.append(reserve())
            try add(inner)
        }
        if times == nil { program.append(.jump(forks[0])) }
        for fork in forks {
            program[fork] = isLazy ? .fork(program.count, fork + 1) : .fork(fork + 1, program.count)
        }
    }

    // MARK: Searching

    /// The first match at or after `start`.
    ///
    /// - Parameters:
    ///   - needsMarks: if false, it stops at any match, and returns no marks.
    ///   - charge: gets the steps for each scalar of the text, and throws to stop the search.
    func match(
        in text: [Unicode.Scalar], from start: Int = 0, needsMarks: Bool = true,
        charge: (Int) throws(Failure) -> Void
    ) throws(Failure) -> Marks? {
        let blank = Marks(repeating: -1, count: needsMarks ? 2 * groupCount + 2 : 0)
        // For each instruction, the last place in the text at which a thread was there.
        var visits = [Int](repeating: -1, count: program.count)
        // The next thread to run is the last. Those that began earlier run first.
        var pending: [Thread] = []
        var advanced: [Thread] = []
        var best: Marks?
        var steps = program.count
        for place in start...text.count {
            if best == nil { pending.append((0, blank)) }
            while let thread = advanced.popLast() { pending.append(thread) }
            if pending.isEmpty { break }
            while var thread = pending.popLast() {
                steps += 8
                if visits[thread.at] == place { continue }
                if let best, thread.marks[0] >= best[0] + (prefersShortest ? 0 : 1) { continue }
                visits[thread.at] = place
                let instruction = program[thread.at]
                thread.at += 1
                switch instruction {
                case .take(let set):
                    steps += set.cost
                    if place < text.count, set.contains(text[place]) { advanced.append(thread) }
                case .require(let boundary):
                    if boundary.holds(in: text, at: place) { pending.append(thread) }
                case .mark(let index):
                    steps += 4 * blank.count
                    if needsMarks { thread.marks[index] = place }
                    pending.append(thread)
                case .jump(let target): pending.append((target, thread.marks))
                case .fork(let first, let second):
                    pending.append((second, thread.marks))
                    pending.append((first, thread.marks))
                case .accept:
                    guard needsMarks else { return [] }
                    best = thread.marks
                }
            }
            try charge(steps)
            steps = 0
        }
        return best
    }
}
