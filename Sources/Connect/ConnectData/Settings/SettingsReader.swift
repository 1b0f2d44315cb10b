package import ApusPrimitives

/// Reads a configuration, and learns from that which settings there are. Used by one task.
///
/// A read never throws. It notes a problem and returns the default, so that one pass finds all problems. A problem never
/// repeats a value, which may be secret. A value that is blank counts as missing, unless it is read with `text`.
package final class SettingsReader {
    /// What all scopes of one configuration share.
    private final class Findings {
        var definitions: [SettingDeclaration] = []
        var problems: [(name: String, text: String)] = []
        var notices: [String] = []
        var read: Set<ExactString> = []
        var ignored: [String] = []
    }

    package let host: ConnectHost
    private let values: ConnectSettings
    /// What the full names of its settings begin with, such as `key.converter.`.
    package let prefix: String
    private let findings: Findings

    package convenience init(_ values: ConnectSettings, host: ConnectHost) {
        self.init(values, host, prefix: "", Findings())
    }

    private init(
        _ values: ConnectSettings, _ host: ConnectHost, prefix: String, _ findings: Findings
    ) {
        self.values = values
        self.host = host
        self.prefix = prefix
        self.findings = findings
    }

    /// A reader of the settings whose names begin with `more`, by the rest of their names.
    package func scoped(_ more: String) -> SettingsReader {
        SettingsReader(values, host, prefix: prefix + more, findings)
    }

    // MARK: Values

    package func has(_ name: String) -> Bool { peek(name) != nil }

    /// The trimmed value. It does not count as read.
    package func peek(_ name: String) -> String? {
        values[prefix + name].map(ConfigurationText.trim).flatMap { $0.isEmpty ? nil : $0 }
    }

    /// The trimmed value, which may be empty.
    package func text(_ name: String, default preset: String, _ documentation: String) -> String {
        _ = declare(name, .string, preset, documentation)
        return values[prefix + name].map(ConfigurationText.trim) ?? preset
    }

    package func optionalText(_ name: String, _ documentation: String) -> String? {
        declare(name, .string, nil, documentation)
    }

    package func requiredText(_ name: String, _ documentation: String) -> String {
        declare(name, .string, nil, documentation, isRequired: true) ?? ""
    }

    /// A password, which is not trimmed. `ConnectSecrets` must know its name for one, so that responses mask it.
    package func secret(_ name: String, _ documentation: String) -> String? {
        _ = declare(name, .password, nil, documentation)
        return values[prefix + name].flatMap { $0.isEmpty ? nil : $0 }
    }

    package func flag(_ name: String, default preset: Bool, _ documentation: String) -> Bool {
        parse(
            declare(name, .boolean, "\(preset)", documentation), name, "true or false",
            ConfigurationText.boolean)
            ?? preset
    }

    package func integer(
        _ name: String, default preset: Int, in range: ClosedRange<Int>, _ documentation: String
    ) -> Int {
        integer(declare(name, .long, "\(preset)", documentation, limit: .init(range)), name, range)
            ?? preset
    }

    package func optionalInteger(
        _ name: String, in range: ClosedRange<Int>, _ documentation: String
    )
        -> Int?
    {
        integer(declare(name, .long, nil, documentation, limit: .init(range)), name, range)
    }

    /// The elements between commas, without empty ones.
    package func list(_ name: String, isRequired: Bool = false, _ documentation: String) -> [String]
    {
        let text = declare(
            name, .list, isRequired ? nil : "", documentation, isRequired: isRequired)
        return ConfigurationText.list(text ?? "").filter { !$0.isEmpty }
    }

    /// One of the cases, by its raw value in any case of letters.
    package func choice<Choice: RawRepresentable<String> & CaseIterable>(
        _ name: String, default preset: Choice, _ documentation: String
    ) -> Choice {
        let names = Choice.allCases.map(\.rawValue)
        let text = declare(
            name, .string, preset.rawValue, documentation, limit: .oneOfAnyCase(names))
        return parse(text, name, "one of the supported values: " + names.joined(separator: ", ")) {
            text in
            Choice.allCases.first { $0.rawValue.lowercased() == text.lowercased() }
        } ?? preset
    }

    /// A file that the host allows. Open it by `ConnectHost.allowedPath`.
    package func path(_ name: String, isRequired: Bool = false, _ documentation: String) -> String?
    {
        guard let path = declare(name, .string, nil, documentation, isRequired: isRequired) else {
            return nil
        }
        return checking(name) { try host.allowedPath(path) } == nil ? nil : path
    }

    /// All settings whose names begin with `more`, by the rest of their names.
    package func all(beginningWith more: String) -> [(name: String, value: String)] {
        values.pairs.filter { $0.name.exact.hasPrefix(prefix + more) }.map { name, value in
            findings.read.insert(name)
            let rest = name.utf8.dropFirst((prefix + more).utf8.count)
            return (String(decoding: rest, as: UTF8.self), ConfigurationText.trim(value))
        }
    }

    // MARK: Verdicts

    /// Accepts settings that change no record, and says at the start that they have no effect. A name may end with `*`.
    package func ignore(_ names: String...) {
        for name in unread {
            let isNamed = names.contains {
                $0.hasSuffix("*")
                    ? name.exact.hasPrefix(prefix + $0.dropLast())
                    : name.exact == (prefix + $0).exact
            }
            guard isNamed else { continue }
            findings.read.insert(name)
            findings.ignored.append(name)
        }
    }

    /// Accepts a setting only with one of the values that mean what Apus does anyway.
    package func allowOnly(_ name: String, _ allowed: String..., advice: String? = nil) {
        findings.read.insert(prefix + name)
        guard let text = peek(name)?.lowercased(),
            !allowed.contains(where: { $0.lowercased() == text })
        else { return }
        let only =
            allowed.isEmpty
            ? "it is not supported" : "only \(allowed.joined(separator: " or ")) is supported"
        refuse(name, only + (advice.map { "; " + $0 } ?? ""))
    }

    /// Notes a problem. Only the first of each setting is kept.
    package func refuse(_ name: String, _ problem: String) {
        findings.read.insert(prefix + name)
        if findings.problems.contains(where: { $0.name.exact == (prefix + name).exact }) { return }
        findings.problems.append((prefix + name, problem))
    }

    /// Makes what `body` throws a problem of the setting, and returns nil then.
    package func checking<Value>(_ name: String, _ body: () throws -> Value) -> Value? {
        do { return try body() } catch {
            refuse(name, "\(error)")
            return nil
        }
    }

    /// Has a sentence logged when the connector starts.
    package func notice(_ sentence: String) { findings.notices.append(sentence) }

    // MARK: Results

    /// The full names of the settings that nobody has read yet.
    package var unread: [String] { values.pairs.map(\.name).filter { !findings.read.contains($0) } }

    /// Refuses each setting that nobody has read.
    package func refuseUnread() {
        let known = findings.definitions.map(\.name)
        for name in unread {
            let near = name.utf8.count < 200 ? NearestName.find(name, among: known) : nil
            let hint = near.map { "; did you mean \($0)?" } ?? ""
            findings.problems.append((name, "Apus does not support this setting" + hint))
        }
    }

    package var definitions: [SettingDeclaration] { findings.definitions }

    package var problems: [(name: String, text: String)] { findings.problems }

    package var notices: [String] {
        let ignored = findings.ignored.joined(separator: ", ")
        return findings.notices
            + (ignored.isEmpty ? [] : ["these settings have no effect here: " + ignored])
    }

    private func declare(
        _ name: String, _ kind: SettingDeclaration.Kind, _ preset: String?, _ documentation: String,
        isRequired: Bool = false, limit: SettingDeclaration.Limit = .any
    ) -> String? {
        let full = prefix + name
        findings.read.insert(full)
        if !findings.definitions.contains(where: { $0.name.exact == full.exact }) {
            findings.definitions.append(
                SettingDeclaration(
                    full, kind, default: preset, limit: limit, isRequired: isRequired, documentation
                ))
        }
        if isRequired, !has(name) { refuse(name, "this setting is required") }
        return peek(name)
    }

    private func integer(_ text: String?, _ name: String, _ range: ClosedRange<Int>) -> Int? {
        let limit = range.upperBound == .max ? "on" : "to \(range.upperBound)"
        return parse(text, name, "a whole number from \(range.lowerBound) \(limit)") { text in
            Int(text).flatMap { range.contains($0) ? $0 : nil }
        }
    }

    private func parse<Value>(
        _ text: String?, _ name: String, _ expected: String, _ read: (String) -> Value?
    ) -> Value? {
        guard let text else { return nil }
        let value = read(text)
        if value == nil { refuse(name, "it must be \(expected)") }
        return value
    }
}
