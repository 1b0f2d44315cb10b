/// Makes random texts that a `TextPattern` matches. It leaves assertions out, and prefers printable characters.
package struct PatternSampler: Sendable {
    private indirect enum Step: Sendable {
        case oneOf([ClosedRange<UInt32>], count: Int)
        case sequence([Step])
        case alternatives([Step])
        case repetition(Step, ClosedRange<Int>)
    }

    /// How many more times than its minimum `*` or `+` repeats at most.
    private static let spread = 8
    private static let lengthLimit = 20_000

    private let root: Step

    /// - Parameter repeats: each repetition keeps to these counts, if it allows any of them.
    package init(_ source: String, repeats: ClosedRange<Int>? = nil) throws(TopicPatternError) {
        guard source.utf8.count <= Self.lengthLimit else {
            throw TopicPatternError("the pattern has more than \(Self.lengthLimit) bytes")
        }
        var parser = PatternParser(source, isForText: true)
        root = try Self.step(for: parser.parse(), repeats)
    }

    /// - Parameter below: returns a number from 0 up to its argument. It is called for each character and each repeat, so
    ///   it can bound the work by throwing.
    package func sample(below: (Int) throws -> Int) rethrows -> String {
        var text = String.UnicodeScalarView()
        var waiting = [root]
        while let step = waiting.popLast() {
            switch step {
            case .oneOf(let ranges, let count):
                var index = try below(count)
                for range in ranges {
                    if index < range.count {
                        text.append(Unicode.Scalar(range.lowerBound + UInt32(index)) ?? "\u{fffd}")
                        break
                    }
                    index -= range.count
                }
            case .sequence(let steps): waiting += steps.reversed()
            case .alternatives(let steps): waiting.append(steps[try below(steps.count)])
            case .repetition(let step, let counts):
                for _ in 0..<counts.lowerBound + (try below(counts.count)) {
                    _ = try below(1)
                    waiting.append(step)
                }
            }
        }
        return String(text)
    }

    private static func step(for syntax: PatternSyntax, _ repeats: ClosedRange<Int>?)
        throws(TopicPatternError) -> Step
    {
        func steps(_ parts: [PatternSyntax]) throws(TopicPatternError) -> [Step] {
            try parts.map { part throws(TopicPatternError) in try step(for: part, repeats) }
        }
        switch syntax {
        case .empty, .assertion: return .sequence([])
        case .character(let characters): return try step(for: characters)
        case .sequence(let parts):
            // Empty parts would take time that `below` does not count.
            let kept = try steps(parts).filter {
                if case .sequence(let inner) = $0 { !inner.isEmpty } else { true }
            }
            return kept.count == 1 ? kept[0] : .sequence(kept)
        case .alternatives(let parts): return .alternatives(try steps(parts))
        case .group(let part, _): return try step(for: part, repeats)
        case .repetition(let part, let minimum, let maximum, _):
            let allowed = minimum...(maximum ?? .max)
            let wanted = repeats.flatMap { $0.overlaps(allowed) ? $0.clamped(to: allowed) : nil }
            return .repetition(
                try step(for: part, repeats), wanted ?? minimum...(maximum ?? minimum + spread))
        }
    }

    private static func step(for characters: CharacterClass) throws(TopicPatternError) -> Step {
        func ascii(_ bytes: ClosedRange<UInt8>) -> [ClosedRange<UInt32>] {
            bytes.filter(characters.ascii.contains).map { UInt32($0)...UInt32($0) }
        }
        var ranges = ascii(0x20...0x7e)
        if !characters.wide.isInverted {
            ranges += characters.wide.ranges.map {
                max($0.lowerBound, 128)...max($0.upperBound, 128)
            }
        }
        if ranges.isEmpty { ranges = ascii(0...0x7f) }
        if ranges.isEmpty { throw TopicPatternError("a class has no ASCII character and no range") }
        return .oneOf(ranges, count: ranges.reduce(0) { $0 + $1.count })
    }
}
