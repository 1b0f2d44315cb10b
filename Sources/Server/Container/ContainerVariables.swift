internal import ApusPrimitives
internal import ApusSettings

/// The variables of a container, without those that Kubernetes sets for each service.
struct ContainerVariables: Sendable {
    /// A secret beyond this is a mistake.
    static let secretSizeLimit = 64 << 10

    let all: [String: String]

    init(_ variables: [String: String]) {
        all = variables.filter { !Self.isServiceLink($0.key, $0.value) }
    }

    /// nil if it is missing or empty.
    subscript(name: String) -> String? { all[name].flatMap { $0.isEmpty ? nil : $0 } }

    /// Whether it is one of a service's `NAME_SERVICE_HOST`, `NAME_SERVICE_PORT…`,
    /// `NAME_PORT=tcp://…` and `NAME_PORT_2181_TCP…`.
    private static func isServiceLink(_ name: String, _ value: String) -> Bool {
        let protocols: [Substring] = ["TCP", "UDP", "SCTP"]
        let words = name.split(separator: "_")
        if name.hasSuffix("_SERVICE_HOST") { return true }
        if words.last == "PORT",
            protocols.contains(where: { value.hasPrefix($0.lowercased() + "://") })
        {
            return true
        }
        return words.indices.dropFirst().contains { index in
            guard words[index] == "PORT" else { return false }
            return words[index - 1] == "SERVICE"
                || index + 2 < words.count && UInt16(words[index + 1]) != nil
                    && protocols.contains(words[index + 2])
        }
    }
}

extension [Property] {
    /// These settings without the ones that `others` also has, followed by `others`.
    func replacing(_ others: [Property]) -> [Property] {
        filter { own in !others.contains { $0.key == own.key } } + others
    }
}
