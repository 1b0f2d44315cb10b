/// A small pattern as a deterministic automaton. It tells with one lookup for each byte whether ASCII text has a match.
package struct PatternTable: Sendable {
    /// These bound the work of building it.
    private static let mostInstructions = 300
    private static let mostStates = 200
    /// The state after any match.
    private static var matched: Int { 0 }

    /// 128 successors for each state. The text begins in state 1.
    private var successors = [UInt8](repeating: 0, count: 128)
    /// By state: whether the text matches if it ends there.
    private var acceptsEnd = [true]

    /// nil if it would be large, or if the pattern tests anything but the start and the end of the text.
    init?(_ program: PatternProgram) {
        let instructions = program.instructions
        guard instructions.count <= Self.mostInstructions,
            instructions.allSatisfy(\.needsNoNeighbours)
        else { return nil }
        // A state is the places that the text so far has led to. A match can begin anywhere, so each has place 0.
        var states = [[], [0]]
        var numbers: [[Int]: Int] = [:]
        while acceptsEnd.count < states.count {
            let isStart = acceptsEnd.count == 1
            let places = states[acceptsEnd.count]
            acceptsEnd.append(program.follow(places, isStart: isStart, isEnd: true).accepts)
            let (takers, accepts) = program.follow(places, isStart: isStart, isEnd: false)
            for byte in 0..<UInt8(128) {
                let next = [0] + takers.filter { $0.set.contains(byte) }.map { $0.place + 1 }
                if !accepts, numbers[next] == nil {
                    guard states.count < Self.mostStates else { return nil }
                    numbers[next] = states.count
                    states.append(next)
                }
                successors.append(UInt8(accepts ? Self.matched : numbers[next] ?? 0))
            }
        }
    }

    /// nil if the text is not ASCII.
    package func hasMatch(in text: Span<UInt8>) -> Bool? {
        var state = 1
        for index in text.indices {
            guard text[index] < 128 else { return nil }
            state = Int(successors[state &<< 7 | Int(text[index])])
            if state == Self.matched { return true }
        }
        return acceptsEnd[state]
    }
}

extension PatternProgram.Instruction {
    fileprivate var needsNoNeighbours: Bool {
        guard case .require(let assertion) = self else { return true }
        return assertion == .start || assertion == .end
    }
}

extension PatternProgram {
    /// What these places lead to without a character. The takers are in the order of their places.
    fileprivate func follow(_ places: [Int], isStart: Bool, isEnd: Bool) -> (
        takers: [(place: Int, set: ASCIISet)], accepts: Bool
    ) {
        var pending = places
        var reached: Set<Int> = []
        var takers: [(place: Int, set: ASCIISet)] = []
        var accepts = false
        while let place = pending.popLast() {
            guard reached.insert(place).inserted else { continue }
            switch instructions[place] {
            case .take(let set): takers.append((place, set))
            case .require(let assertion):
                if assertion == .start ? isStart : isEnd { pending.append(place + 1) }
            case .jump(let target): pending.append(target)
            case .fork(let first, let second): pending += [first, second]
            case .mark: pending.append(place + 1)
            case .accept: accepts = true
            }
        }
        return (takers.sorted { $0.place < $1.place }, accepts)
    }
}
