/// A regular expression in Java's syntax, once it is read.
///
/// It refuses what needs backtracking (back references, look-around, possessive quantifiers and atomic groups), classes
/// within classes, and flags other than `i` and `s`.
struct JavaPattern {
    let syntax: PatternSyntax
    /// The name of each group, from group 1 on. It is empty if the group has none.
    let groupNames: [String]

    init(_ source: String, lengthLimit: Int) throws(TopicPatternError) {
        guard source.utf8.count <= lengthLimit else {
            throw TopicPatternError("the pattern is too long: more than \(lengthLimit) bytes")
        }
        var parser = PatternParser(source, isForJava: true)
        syntax = try parser.parse()
        groupNames = parser.groupNames
    }
}

extension PatternParser {
    private static let posixNames = [
        "Alnum", "Alpha", "ASCII", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct",
        "Space", "Upper", "XDigit",
    ]

    /// Reads `p{Alpha}`, `p{Lu}`, `pL` or one of their opposites, after the backslash.
    mutating func javaProperty() throws(TopicPatternError) -> CharacterClass {
        let letter = take()
        let isBraced = skip("{")
        let scalars = text[position...].prefix(isBraced ? 20 : 1).prefix { $0 != "}" }
        let name = String(String.UnicodeScalarView(scalars))
        let found =
            Self.posixNames.contains(name)
            ? ASCIISet.named(name.lowercased()).map { CharacterClass($0) }
            : CharacterClass(category: name)
        guard let found, skip(isBraced ? name + "}" : name) else {
            throw error("'\\\(letter)' needs a class such as {Alpha}, or a category such as {L}")
        }
        return letter == "p" ? found : found.inverted
    }
}
