internal import Synchronization

/// Makes a user's name of a certificate's subject: `ssl.principal.mapping.rules` (KIP-371).
///
///     RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT
///
/// The first rule whose pattern matches the whole subject decides. `DEFAULT` keeps the subject.
/// Patterns are run by Swift's `Regex`, which backtracks as Java's engine does.
public struct PrincipalMapping: Sendable {
    /// Patterns are not tried on longer subjects.
    private static let subjectByteLimit = 2048

    /// nil stands for `DEFAULT`.
    private var rules: [MappingRule?] = []

    /// - Throws: a sentence that names the rule that is wrong.
    public init(_ text: String) throws(LoginRefused) {
        func isSeparator(_ character: Character) -> Bool {
            character == "," || character.isWhitespace
        }
        var rest = text.drop(while: isSeparator)
        if rest.isEmpty { rules = [nil] }
        while !rest.isEmpty {
            do throws(LoginRefused) {
                let rule = rest.skip("DEFAULT") ? nil : try MappingRule(reading: &rest)
                rest = rest.drop(while: \.isWhitespace)
                guard rest.isEmpty || rest.skip(",") else {
                    throw LoginRefused("expected a comma, found \(quoted(String(rest)))")
                }
                rules.append(rule)
            } catch {
                throw LoginRefused("rule \(rules.count + 1): \(error)")
            }
            rest = rest.drop(while: isSeparator)
        }
    }

    /// - Throws: if no rule matches. The client must be refused then.
    public func user(forSubject subject: String) throws(LoginRefused) -> String {
        for rule in rules {
            guard let rule else { return subject }
            guard subject.utf8.count <= Self.subjectByteLimit else {
                throw LoginRefused(
                    "the subject \(quoted(subject)) has more than \(Self.subjectByteLimit) bytes")
            }
            if let user = rule.apply(to: subject) { return user }
        }
        throw LoginRefused("no rule of ssl.principal.mapping.rules matches \(quoted(subject))")
    }
}

/// One `RULE:pattern/replacement/[LU]`.
private final class MappingRule: Sendable {
    private enum LetterCase { case kept, lower, upper }

    /// `Regex` is not `Sendable`.
    private let pattern: Mutex<Regex<AnyRegexOutput>>
    private let replacement: String
    private let letterCase: LetterCase

    init(reading rest: inout Substring) throws(LoginRefused) {
        guard rest.skip("RULE:"), let source = rest.popField(), let replacement = rest.popField()
        else { throw LoginRefused("expected DEFAULT or RULE:pattern/replacement/[LU]") }
        self.replacement = replacement
        letterCase = rest.skip("L") ? .lower : rest.skip("U") ? .upper : .kept
        pattern = Mutex(try Self.compile(source))
    }

    private static func compile(_ source: String) throws(LoginRefused)
        -> sending Regex<AnyRegexOutput>
    {
        do {
            // As in Java: a code point at a time, and \w, \d and \s mean ASCII.
            return try Regex(source).matchingSemantics(.unicodeScalar).asciiOnlyCharacterClasses()
                .wordBoundaryKind(.simple)
        } catch {
            throw LoginRefused("\(quoted(source)) is not a valid pattern: \(error)")
        }
    }

    func apply(to subject: String) -> String? {
        let user: String? = pattern.withLock { pattern in
            guard subject.wholeMatch(of: pattern) != nil else { return nil }
            // Kafka replaces every match. Without ^ and $ there can be more than the whole one.
            var (user, end) = ("", subject.startIndex)
            for match in subject.matches(of: pattern) {
                user.unicodeScalars += subject.unicodeScalars[end..<match.range.lowerBound]
                user += expand(match.output)
                end = match.range.upperBound
            }
            user.unicodeScalars += subject.unicodeScalars[end...]
            return user
        }
        return switch letterCase {
        case .kept: user
        case .lower: user?.lowercased()
        case .upper: user?.uppercased()
        }
    }

    /// Fills in `$1` and `${name}`. A reference to a group that does not exist stays as it is.
    private func expand(_ groups: AnyRegexOutput) -> String {
        var (text, rest) = ("", replacement[...])
        while let character = rest.popFirst() {
            if character == "\\", let escaped = rest.popFirst() {
                text.append(escaped)
            } else if character == "$", let group = rest.popReference(to: groups) {
                text += group.substring ?? ""
            } else {
                text.append(character)
            }
        }
        return text
    }
}

extension Substring {
    fileprivate mutating func skip(_ prefix: String) -> Bool {
        guard starts(with: prefix) else { return false }
        removeFirst(prefix.count)
        return true
    }

    /// Takes the text up to the next slash that is not escaped, and drops that slash.
    fileprivate mutating func popField() -> String? {
        var field = ""
        while let character = popFirst() {
            if character == "/" { return field }
            field.append(character)
            if character == "\\", let escaped = popFirst() { field.append(escaped) }
        }
        return nil
    }

    /// Takes `{name}`, or as many digits as still name a group.
    fileprivate mutating func popReference(to groups: AnyRegexOutput) -> AnyRegexOutput.Element? {
        if first == "{" {
            let name = String(dropFirst().prefix { $0 != "}" })
            guard let group = groups[name], skip("{\(name)}") else { return nil }
            return group
        }
        var number: Int?
        while let digit = first.flatMap({ Int(String($0)) }) {
            let longer = (number ?? 0) * 10 + digit
            if longer >= groups.count { break }
            number = longer
            removeFirst()
        }
        return number.map { groups[$0] }
    }
}
