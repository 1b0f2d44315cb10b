/// A regular expression over topic names, as consumers subscribe with (KIP-848).
///
/// The syntax is RE2's as far as it says something about topic names, which are ASCII: what needs
/// backtracking (back references, look-around) does not exist there, and Unicode classes are
/// refused too. A name matches when the whole of it does.
///
/// Matching takes time proportional to the name's length times the pattern's size, which is at most
/// `sizeLimit` steps, whatever the pattern. For many names that may still be seconds, so a `PatternRun`
/// can pause.
package struct TopicPattern: Sendable {
    /// The most instructions that a pattern may become. Repetitions multiply: `a{1000}` is 1,000.
    package static let sizeLimit = 2_000
    /// The most bytes of its text, which is read in one step.
    private static let lengthLimit = 4_000

    package let program: PatternProgram

    /// Reads the pattern; throws for syntax that is wrong or not supported, and for its size.
    package init(_ source: String) throws(TopicPatternError) {
        guard source.utf8.count <= Self.lengthLimit else {
            throw TopicPatternError("the pattern is too long: more than \(Self.lengthLimit) bytes")
        }
        var parser = PatternParser(source)
        let syntax = try parser.parse()
        program = try PatternProgram(syntax, sizeLimit: Self.sizeLimit)
    }

    /// Those whose whole name matches; nil where that takes more than a few tenths of a second.
    package func filter<Element>(_ elements: [Element], by name: (Element) -> String) -> [Element]?
    {
        var run = PatternRun(of: program)
        var found: [Element] = []
        for element in elements {
            run.begin(name(element))
            guard let matches = run.resume(until: 50_000_000) else { return nil }
            if matches { found.append(element) }
        }
        return found
    }

}

/// Why a text is no pattern, in words for the one who wrote it.
package struct TopicPatternError: Error, Equatable, CustomStringConvertible {
    package let reason: String
    /// Where in the text, in Unicode scalars from 0; nil when it is about the whole.
    package let position: Int?

    package init(_ reason: String, at position: Int? = nil) {
        self.reason = reason
        self.position = position
    }

    package var description: String {
        position.map { "\(reason) at position \($0)" } ?? reason
    }
}
