package import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Knows which settings are secret, and keeps their values out of text.
package enum ConnectSecrets {
    package static let mask = "******"

    private static let words = [
        "password", "passwd", "secret", "token", "jaas.config", "user.info", "api.key", "apikey",
        "private.key",
        "keystore.key", "credentials.json", "authorization",
    ]
    /// A name with such an end is about a secret, and is not one.
    private static let harmlessEnds = [".url", ".class", ".source", ".file", ".location"]
    /// A secret is never sent to another place than the one that it was given for.
    private static let addressWords = [
        "url", "host", "port", "endpoint", "region", "class", "ssl", "converter",
    ]

    package static func isSecret(_ name: String) -> Bool {
        let lower = name.lowercased()
        return words.contains { lower.contains($0) }
            && !harmlessEnds.contains(where: lower.hasSuffix)
    }

    /// The settings as responses show them. A reference such as `${file:…}` is not a secret.
    package static func masked(_ settings: ConnectSettings) -> ConnectSettings {
        ConnectSettings(settings.pairs.map { ($0, split($1, of: $0).masked) })
    }

    /// Replaces each mask by the value that it stands for in `former`.
    ///
    /// - Parameter unreadable: why `former` is nil although there is such a connector.
    static func unmasked(
        _ settings: ConnectSettings, from former: ConnectSettings?, unreadable: ConnectError? = nil
    ) throws(ConnectError) -> ConnectSettings {
        var result = settings
        let shown = former.map(masked) ?? ConnectSettings()
        for (name, value) in settings.pairs where split(value, of: name).secrets.contains(mask) {
            let moved = (settings.pairs + shown.pairs).first {
                isAddress($0.name) && settings[$0.name]?.exact != shown[$0.name]?.exact
            }
            guard shown[name]?.exact == value.exact, moved == nil else {
                let reason =
                    former == nil ? unreadable?.description : moved.map { "\($0.name) has changed" }
                let cause = reason.map { ", because \($0)" } ?? ""
                throw ConnectError(
                    .settings, "\(name): give the secret itself in place of \(mask)\(cause)")
            }
            result[name] = former?[name]
        }
        return result
    }

    private static func isAddress(_ name: String) -> Bool {
        !isSecret(name)
            && name.lowercased().split(separator: ".").contains { part in
                addressWords.contains {
                    part.hasPrefix($0) && ($0 != "converter" || name.hasSuffix($0))
                }
            }
    }

    /// A value with its secrets masked, and those secrets.
    static func split(_ value: String, of name: String) -> (masked: String, secrets: [String]) {
        if value.isEmpty || ConfigReferences.isOneReference(value) { return (value, []) }
        if isSecret(name) { return (mask, [value]) }
        var bytes = Array(value.utf8)
        var secrets: [String] = []
        for range in secretRanges(inURLs: bytes).reversed() where !range.isEmpty {
            let secret = String(decoding: bytes[range], as: UTF8.self)
            if ConfigReferences.isOneReference(secret) { continue }
            secrets.append(secret)
            bytes.replaceSubrange(range, with: mask.utf8)
        }
        return (String(decoding: bytes, as: UTF8.self), secrets)
    }

    /// The passwords in `scheme://user:password@host` and in `?password=…`, in order and without overlaps.
    private static func secretRanges(inURLs text: [UInt8]) -> [Range<Int>] {
        var starts = text.ranges(of: Array("://".utf8)).map(\.upperBound)
        // Such as `jdbc:postgresql:shop?password=…`, which names no host.
        if text.starts(with: "jdbc:".utf8), let mark = text.firstIndex(where: "?;".utf8.contains),
            mark < starts.first ?? text.count
        {
            starts.insert(mark, at: 0)
        }
        var ranges: [Range<Int>] = []
        var isOutermost = true
        for (start, next) in zip(starts, starts.dropFirst() + [text.count]) {
            var rest = text[start..<next]
            // People leave slashes in passwords unescaped, so only a parameter ends the search for the @.
            let query = rest.firstIndex(of: UInt8(ascii: "?")).flatMap {
                rest[$0...].firstIndex(of: UInt8(ascii: "="))
            }
            if let at = rest[..<(query ?? next)].lastIndex(of: UInt8(ascii: "@")),
                let colon = rest[..<at].firstIndex(of: UInt8(ascii: ":"))
            {
                ranges.append(colon + 1..<at)
                rest = rest[at...]
            }
            guard let mark = rest.firstIndex(where: "?;".utf8.contains) else { continue }
            let separator = rest[mark] == UInt8(ascii: ";") ? rest[mark] : UInt8(ascii: "&")
            // The first URL's parameters may hold other URLs, and go on after them.
            if isOutermost { rest = text[mark...] }
            isOutermost = false
            for parameter in rest[(mark + 1)...].split(separator: separator) {
                guard let equals = parameter.firstIndex(of: UInt8(ascii: "=")),
                    isSecret(String(decoding: parameter[..<equals], as: UTF8.self))
                else { continue }
                ranges.append(equals + 1..<parameter.endIndex)
            }
        }
        return ranges.sorted { $0.lowerBound < $1.lowerBound }.reduce(into: []) { merged, range in
            guard let last = merged.last, range.lowerBound <= last.upperBound else {
                return merged.append(range)
            }
            merged[merged.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
        }
    }
}

/// Takes a connector's secrets out of messages, in which a library or a server may have repeated them.
package struct Redaction: Sendable {
    /// Shorter ones occur in any text by chance.
    private static let leastBytes = 4

    /// The longest comes first.
    private var secrets: [[UInt8]] = []

    init() {}

    /// - Parameter resolved: the values of the references in `given`.
    package init(_ given: ConnectSettings, resolved: [String]) {
        let all =
            given.pairs.flatMap { ConnectSecrets.split($0.value, of: $0.name).secrets } + resolved
        // A password such as `postgres` that is also the name of the user or the database is public already. Masking it
        // in messages would only tell their readers what the password is.
        let shown = ConnectSecrets.masked(given).pairs.map(\.value)
        secrets = all.filter { $0.utf8.count >= Self.leastBytes && !shown.contains(exactly: $0) }
            .map { Array($0.utf8) }.sorted { $0.count > $1.count }
    }

    package func callAsFunction(_ text: String) -> String {
        let bytes = secrets.reduce(Array(text.utf8)) {
            $0.replacing($1, with: ConnectSecrets.mask.utf8)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
