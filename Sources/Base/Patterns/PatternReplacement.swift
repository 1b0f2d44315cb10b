/// Rewrites the names that a Java pattern matches wholly, as `Matcher.replaceFirst` does after `Matcher.matches`.
///
/// Java searches again for the replacement. If the pattern prefers a shorter match, the rest of the name therefore stays.
/// Bound: the pattern has `TopicPattern.sizeLimit` instructions, and the caller bounds the length of names.
package struct PatternReplacement: Sendable {
    private enum Piece {
        case byte(UInt8)
        case group(Int)
    }

    private static let lengthLimit = 4_000
    private static let groupLimit = 100

    private let program: PatternProgram
    private let groupNames: [String]
    private var pieces: [Piece] = []

    /// Reads the pattern. The replacement is empty until it is set.
    package init(_ source: String) throws(TopicPatternError) {
        let pattern = try JavaPattern(source, lengthLimit: Self.lengthLimit)
        groupNames = pattern.groupNames
        guard groupNames.count <= Self.groupLimit else {
            throw TopicPatternError("the pattern has more than \(Self.groupLimit) groups")
        }
        _ = try Self.canBeEmpty(pattern.syntax)
        program = try PatternProgram(
            pattern.syntax, sizeLimit: TopicPattern.sizeLimit, takesWide: true)
    }

    /// Reads a text in which `$1` and `${name}` stand for groups, and a backslash quotes the next character.
    package mutating func setReplacement(_ text: String) throws(TopicPatternError) {
        guard text.utf8.count <= Self.lengthLimit else {
            throw TopicPatternError(
                "the replacement is too long: more than \(Self.lengthLimit) bytes")
        }
        var rest = Array(text.utf8)[...]
        pieces = []
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "$") {
                pieces.append(.group(try group(from: &rest)))
            } else if let quoted = byte == UInt8(ascii: "\\") ? rest.popFirst() : byte {
                pieces.append(.byte(quoted))
            } else {
                throw TopicPatternError("nothing follows the last '\\'")
            }
        }
    }

    /// Returns nil unless the whole name matches.
    package func rewrite(_ name: String) -> String? {
        var whole = PatternRun(of: program)
        whole.begin(name)
        guard whole.resume(until: .max) == true else { return nil }
        let text = Array(name.utf8)
        var run = CaptureRun(program, groups: groupNames.count, .preferred, in: text)
        guard let marks = run.match(charge: { _ in }) else { return nil }
        var bytes: [UInt8] = []
        for piece in pieces {
            switch piece {
            case .byte(let byte): bytes.append(byte)
            case .group(let number):
                if marks[2 * number] >= 0 {
                    bytes += text[marks[2 * number]..<marks[2 * number + 1]]
                }
            }
        }
        return String(decoding: bytes + text[marks[1]...], as: UTF8.self)
    }

    /// Reads what follows a dollar sign. A number has as many digits as still name a group.
    private func group(from rest: inout ArraySlice<UInt8>) throws(TopicPatternError) -> Int {
        if rest.first == UInt8(ascii: "{"), let end = rest.firstIndex(of: UInt8(ascii: "}")) {
            let name = rest[..<end].dropFirst()
            rest = rest[end...].dropFirst()
            let index = groupNames.firstIndex { !$0.isEmpty && $0.utf8.elementsEqual(name) }
            if let index { return index + 1 }
        } else {
            var number: Int?
            while let byte = rest.first, ASCIISet.digits.contains(byte),
                case let longer = (number ?? 0) * 10 + Int(byte - 0x30), longer <= groupNames.count
            {
                number = longer
                rest.removeFirst()
            }
            if let number { return number }
        }
        throw TopicPatternError("each '$' must name a group of the pattern, as in $1 or ${name}")
    }

    /// Throws if such a part is repeated, because Java's groups then depend on how it backtracks.
    private static func canBeEmpty(_ syntax: PatternSyntax) throws(TopicPatternError) -> Bool {
        switch syntax {
        case .empty, .assertion: return true
        case .character: return false
        case .group(let content, _): return try canBeEmpty(content)
        case .sequence(let elements): return try !elements.map(canBeEmpty).contains(false)
        case .alternatives(let choices): return try choices.map(canBeEmpty).contains(true)
        case .repetition(let body, let minimum, let maximum, _):
            guard try canBeEmpty(body) else { return minimum == 0 }
            if maximum ?? .max <= 1 { return true }
            throw TopicPatternError(
                "a group that can be empty is repeated; let it take at least one character")
        }
    }
}
