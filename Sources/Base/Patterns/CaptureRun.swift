/// Finds the match at the start of a text that a backtracking matcher would find first, with its groups.
///
/// All threads go in step, ordered by preference. If two reach the same instruction, only the preferred one goes on.
/// Bound: the text's length times the program's size, with a copy of the marks for each `mark`.
struct CaptureRun {
    private struct Thread {
        let place: Int
        /// Group `n` lies between the byte positions at `2n` and `2n + 1`. They are -1 until it has matched.
        let marks: [Int]
    }

    private let program: PatternProgram
    private let text: [UInt8]
    private var position = 0
    private var waiting: [Thread] = []
    /// The last position at which each instruction was reached.
    private var reached: [Int]
    private var best: [Int]?

    /// Returns the bytes of the match and then those of each group; nil if there is no match.
    static func groups(_ count: Int, of program: PatternProgram, in name: String) -> [ArraySlice<
        UInt8
    >]? {
        var run = CaptureRun(program, name)
        _ = run.follow(Thread(place: 0, marks: [0] + repeatElement(-1, count: 2 * count + 1)))
        for scalar in name.unicodeScalars where !run.waiting.isEmpty { run.take(scalar) }
        guard let marks = run.best else { return nil }
        return (0...count).map {
            marks[2 * $0] < 0 ? [] : run.text[marks[2 * $0]..<marks[2 * $0 + 1]]
        }
    }

    private init(_ program: PatternProgram, _ name: String) {
        self.program = program
        text = Array(name.utf8)
        reached = Array(repeating: -1, count: program.size)
    }

    private mutating func take(_ scalar: Unicode.Scalar) {
        let threads = waiting
        waiting = []
        position += UTF8.width(scalar)
        for thread in threads {
            guard case .take(let set) = program.instructions[thread.place] else { continue }
            let fits =
                scalar.isASCII
                ? set.contains(UInt8(scalar.value))
                : program.wide[thread.place]?.contains(scalar) == true
            if fits, follow(Thread(place: thread.place + 1, marks: thread.marks)) { return }
        }
    }

    /// Goes as far as no character is needed. Returns true on a match, which ends all less preferred threads.
    private mutating func follow(_ start: Thread) -> Bool {
        var pending = [start]
        while let thread = pending.popLast() {
            if reached[thread.place] == position { continue }
            reached[thread.place] = position
            var marks = thread.marks
            func go(to place: Int) { pending.append(Thread(place: place, marks: marks)) }
            switch program.instructions[thread.place] {
            case .take: waiting.append(thread)
            case .require(let assertion):
                if assertion.holds(in: text, at: position) { go(to: thread.place + 1) }
            case .jump(let target): go(to: target)
            case .fork(let first, let second):
                go(to: second)
                go(to: first)
            case .mark(let index):
                marks[index] = position
                go(to: thread.place + 1)
            case .accept:
                marks[1] = position
                best = marks
                return true
            }
        }
        return false
    }
}
