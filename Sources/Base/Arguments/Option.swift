/// An option that a command knows.
package struct Option: Sendable {
    /// With its dashes.
    package let name: String
    /// What stands after it, as the help calls it; nil for a switch.
    package let value: String?
    /// Whether it may be given more than once.
    package let repeats: Bool
    /// Other names, with their dashes.
    package let synonyms: [String]
    /// Whether its value counts as an operand.
    package private(set) var isOperand = false

    package init(
        _ name: String, _ value: String? = nil, repeats: Bool = false, or synonyms: [String] = []
    ) {
        self.name = name
        self.value = value
        self.repeats = repeats
        self.synonyms = synonyms
    }

    /// This option, with its value counting as an operand.
    package var asOperand: Option {
        var option = self
        option.isOperand = true
        return option
    }

    package func isCalled(_ word: String) -> Bool { name == word || synonyms.contains(word) }

    /// The name in an argument, and the value if one is attached: `--max=1`, `-c1`.
    package static func split(_ argument: String) -> (name: String, value: String?) {
        let name = argument.hasPrefix("--") ? argument.prefix { $0 != "=" } : argument.prefix(2)
        let rest = argument[name.endIndex...]
        if rest.isEmpty { return (argument, nil) }
        return (String(name), String(argument.hasPrefix("--") ? rest.dropFirst() : rest))
    }
}
