/// A regular expression over Unicode text, as JSON Schema has them. It may match anywhere in the text.
///
/// The syntax is JavaScript's, without what needs backtracking: back references and look-around.
/// `\p{…}` takes general categories.
package struct TextPattern: Sendable {
    /// The most instructions that a pattern may become.
    package static let sizeLimit = 10_000
    /// The most bytes of its text.
    private static let lengthLimit = 20_000

    private let program: PatternProgram

    package init(_ source: String) throws(TopicPatternError) {
        guard source.utf8.count <= Self.lengthLimit else {
            throw TopicPatternError("the pattern is too long: more than \(Self.lengthLimit) bytes")
        }
        var parser = PatternParser(source, isForText: true)
        let anything = PatternSyntax.repetition(.character(.all), minimum: 0, maximum: nil)
        let syntax = PatternSyntax.sequence([anything, try parser.parse(), anything])
        program = try PatternProgram(syntax, sizeLimit: Self.sizeLimit, takesWide: true)
    }

    /// A pattern in Java's syntax, which matches only a whole text.
    package init(java source: String) throws(TopicPatternError) {
        let whole = try JavaPattern(source, lengthLimit: Self.lengthLimit).syntax
        program = try PatternProgram(whole, sizeLimit: Self.sizeLimit, takesWide: true)
    }

    package var size: Int { program.size }

    /// Whether it matches some part of the text; nil if that is not known after `stepLimit` steps.
    package func search(_ text: String, stepLimit: Int) -> (found: Bool?, steps: Int) {
        var run = PatternRun(of: program)
        run.begin(text)
        let found = run.resume(until: stepLimit)
        // The run has cleared a word for each instruction.
        return (found, run.steps + size / 16)
    }
}
