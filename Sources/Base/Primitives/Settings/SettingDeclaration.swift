/// One setting of a broker, a gateway or a connector. Checks, responses and the manual's tables all come from it.
package struct SettingDeclaration: Sendable {
    package let name: String
    package let kind: Kind
    /// As it would stand in a file; nil where there is no value unless one is given.
    package let defaultText: String?
    package let limit: Limit
    package let isRequired: Bool
    /// One sentence or a few.
    package let documentation: String

    package init(
        _ name: String, _ kind: Kind, default defaultText: String?, limit: Limit = .any,
        isRequired: Bool = false, _ documentation: String
    ) {
        self.name = name
        self.kind = kind
        self.defaultText = defaultText
        self.limit = limit
        self.isRequired = isRequired
        self.documentation = documentation
    }

    /// What is wrong with `text` as this setting's value, or nil.
    package func problem(with text: String) -> String? {
        kind.problem(with: text) ?? limit.problem(with: text, kind: kind)
    }

    /// Its name, its values and its default, as the first cells of a row in Markdown.
    package var cells: [String] {
        let preset = defaultText.map { $0.isEmpty ? "empty" : "`\($0)`" } ?? "none"
        return [
            "`\(name)`", kind.name + (limit.description.map { ", \($0)" } ?? ""),
            isRequired ? "required" : preset,
        ]
    }
}
