internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Replaces the references of Kafka's configuration providers: `${env:NAME}`, `${file:PATH:KEY}` and
/// `${directory:PATH:FILE}`. Text without a colon, such as `${topic}`, is not a reference. It reads files.
struct ConfigReferences {
    let host: ConnectHost
    /// The values that it has put in.
    private(set) var resolved: [String] = []

    init(_ host: ConnectHost) { self.host = host }

    static func isOneReference(_ text: String) -> Bool {
        text.hasPrefix("${") && text.contains(":") && text.firstIndex(of: "}") == text.indices.last
    }

    mutating func resolve(_ text: String) throws -> String {
        var result = ""
        var rest = text[...]
        while let start = rest.firstRange(of: "${"),
            let end = rest[start.upperBound...].firstIndex(of: "}")
        {
            let reference = rest[start.upperBound..<end]
            if let colon = reference.firstIndex(of: ":") {
                resolved.append(
                    try value(of: reference[colon...].dropFirst(), from: reference[..<colon]))
                result += rest[..<start.lowerBound] + resolved[resolved.count - 1]
            } else {
                result += rest[...end]
            }
            rest = rest[end...].dropFirst()
            guard result.utf8.count <= 1 << 20 else {
                throw problem("the value has more than 1 MiB")
            }
        }
        return result + rest
    }

    private func value(of reference: Substring, from provider: Substring) throws -> String {
        if provider == "env" {
            let name = String(reference)
            guard host.confinement?.variables.contains(exactly: name) != false else {
                throw problem(
                    "the gateway's connect.variables does not name the variable \(name.prefix(100))"
                )
            }
            guard let value = host.variables[name] else {
                throw problem("the variable \(name.prefix(100)) is not set")
            }
            return value
        }
        guard provider == "file" || provider == "directory",
            let colon = reference.lastIndex(of: ":")
        else {
            throw problem(
                "only ${env:NAME}, ${file:PATH:KEY} and ${directory:PATH:FILE} are supported")
        }
        let place = String(reference[..<colon])
        let key = String(reference[colon...].dropFirst())
        let path = try host.allowedSecretPath(provider == "file" ? place : "\(place)/\(key)")
        let files = host.runtime.world.files
        if provider == "directory" {
            let text = try files.readText(path, limit: 1 << 20).string
            return text.hasSuffix("\n") ? String(text.dropLast()) : text
        }
        let text = try files.readProperties(path, limit: 1 << 20)
        let properties = PropertiesFile.parse(text, name: place).properties
            .filter { $0.key.exact == key.exact }
        guard properties.count == 1 else {
            let count = properties.isEmpty ? "no" : "more than one"
            throw problem("\(place) has \(count) property \(key.prefix(100))")
        }
        return properties[0].value
    }

    private func problem(_ text: String) -> ConnectError { ConnectError(.settings, text) }
}
