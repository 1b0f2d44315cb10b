/// A pattern as instructions: a non-deterministic automaton.
package struct PatternProgram: Sendable {
    enum Instruction: Sendable {
        /// Takes one character of the set, and goes on with the next instruction.
        case take(ASCIISet)
        /// Goes on with the next instruction where this holds.
        case require(PatternAssertion)
        case jump(to: Int)
        /// Goes on in both places. The first is preferred.
        case fork(Int, Int)
        /// Notes where a group begins or ends, and goes on with the next instruction.
        case mark(Int)
        /// The pattern matched, if nothing is left.
        case accept
    }

    let instructions: [Instruction]
    /// What each `take` takes outside ASCII, by its place.
    let wide: [Int: WideSet]
    package var size: Int { instructions.count }

    /// Throws when there would be more than `sizeLimit` instructions.
    ///
    /// - Parameter takesWide: if false, no text with a character outside ASCII matches.
    init(_ syntax: PatternSyntax, sizeLimit: Int, takesWide: Bool = false) throws(TopicPatternError)
    {
        var builder = Builder(sizeLimit: sizeLimit, takesWide: takesWide)
        try builder.add(syntax)
        try builder.append(.accept)
        (instructions, wide) = (builder.instructions, builder.wide)
    }

    private struct Builder {
        let sizeLimit: Int
        let takesWide: Bool
        var instructions: [Instruction] = []
        var wide: [Int: WideSet] = [:]
        /// Also counts parts that become no instruction: they can be repeated just as often.
        var parts = 0

        mutating func append(_ instruction: Instruction) throws(TopicPatternError) {
            instructions.append(instruction)
            try checkSize(instructions.count)
        }

        private func checkSize(_ size: Int) throws(TopicPatternError) {
            if size > sizeLimit {
                throw TopicPatternError("the pattern is too large: more than \(sizeLimit) steps")
            }
        }

        mutating func add(_ syntax: PatternSyntax) throws(TopicPatternError) {
            parts += 1
            try checkSize(parts)
            switch syntax {
            case .empty: break
            case .character(let set):
                if takesWide, !set.wide.isEmpty { wide[instructions.count] = set.wide }
                try append(.take(set.ascii))
            case .assertion(let assertion): try append(.require(assertion))
            case .sequence(let elements):
                for element in elements { try add(element) }
            case .alternatives(let choices): try add(alternatives: choices)
            case .group(let content, let number):
                try append(.mark(2 * number))
                try add(content)
                try append(.mark(2 * number + 1))
            case .repetition(let body, let minimum, let maximum, let isLazy):
                for _ in 0..<minimum { try add(body) }
                if let maximum {
                    try add(optional: body, times: maximum - minimum, isLazy: isLazy)
                } else {
                    try add(repeated: body, isLazy: isLazy)
                }
            }
        }

        private mutating func add(alternatives: [PatternSyntax]) throws(TopicPatternError) {
            var ends: [Int] = []
            for choice in alternatives.dropLast() {
                let fork = instructions.count
                try append(.fork(0, 0))
                try add(choice)
                ends.append(instructions.count)
                try append(.jump(to: 0))
                instructions[fork] = .fork(fork + 1, instructions.count)
            }
            if let last = alternatives.last { try add(last) }
            for end in ends { instructions[end] = .jump(to: instructions.count) }
        }

        private mutating func add(
            optional body: PatternSyntax, times: Int, isLazy: Bool
        ) throws(TopicPatternError) {
            var forks: [Int] = []
            for _ in 0..<times {
                forks.append(instructions.count)
                try append(.fork(0, 0))
                try add(body)
            }
            for fork in forks { close(fork, isLazy: isLazy) }
        }

        private mutating func add(repeated body: PatternSyntax, isLazy: Bool)
            throws(TopicPatternError)
        {
            let fork = instructions.count
            try append(.fork(0, 0))
            try add(body)
            try append(.jump(to: fork))
            close(fork, isLazy: isLazy)
        }

        /// Lets a fork choose between what has been added since, and what comes next.
        private mutating func close(_ fork: Int, isLazy: Bool) {
            let end = instructions.count
            instructions[fork] = isLazy ? .fork(end, fork + 1) : .fork(fork + 1, end)
        }
    }
}

/// Runs a program over texts, all of its threads in step. Keeps its memory from one to the next.
package struct PatternRun: Sendable {
    private let program: PatternProgram
    private var text: [UInt8] = []
    private var position = 0
    /// Whether the text before `position` matches.
    private var isAccepted = false
    /// The places that wait for the next character.
    private var waiting: [Int] = []
    private var next: [Int] = []
    private var pending: [Int] = []
    /// The last step in which each instruction was reached.
    private var reached: [Int]
    private var step = 0
    /// Instructions that were looked at, for all texts.
    package private(set) var steps = 0

    package init(of program: PatternProgram) {
        self.program = program
        reached = Array(repeating: 0, count: program.instructions.count)
    }

    /// Starts on another text.
    package mutating func begin(_ name: String) {
        text.removeAll(keepingCapacity: true)
        text.append(contentsOf: name.utf8)
        next.removeAll(keepingCapacity: true)
        (position, isAccepted) = (0, false)
        step += 1
        follow(0)
    }

    /// Whether the whole text matches; nil if `steps` reaches the limit before that is known.
    package mutating func resume(until limit: Int) -> Bool? {
        while position < text.count {
            if next.isEmpty { return false }
            if steps >= limit { return nil }
            let byte = text[position]
            swap(&waiting, &next)
            next.removeAll(keepingCapacity: true)
            (position, isAccepted) = (position + 1, false)
            step += 1
            steps += waiting.count
            if byte >= 0x80 {
                takeWide()
                continue
            }
            for place in waiting {
                if case .take(let set) = program.instructions[place], set.contains(byte) {
                    follow(place + 1)
                }
            }
        }
        return isAccepted
    }

    /// Takes the character outside ASCII whose first byte was just passed.
    private mutating func takeWide() {
        guard let scalar = text.scalar(at: position - 1) else { return }
        position += UTF8.width(scalar) - 1
        for place in waiting {
            guard let set = program.wide[place] else { continue }
            steps += set.cost
            if set.contains(scalar) { follow(place + 1) }
        }
    }

    /// Follows the instructions from `start` up to those that take a character.
    private mutating func follow(_ start: Int) {
        pending.append(start)
        while let place = pending.popLast() {
            steps += 1
            if reached[place] == step { continue }
            reached[place] = step
            switch program.instructions[place] {
            case .take: next.append(place)
            case .require(let assertion):
                if assertion.holds(in: text, at: position) { pending.append(place + 1) }
            case .jump(let target): pending.append(target)
            case .fork(let first, let second):
                pending.append(second)
                pending.append(first)
            case .mark: pending.append(place + 1)
            case .accept: isAccepted = true
            }
        }
    }
}
