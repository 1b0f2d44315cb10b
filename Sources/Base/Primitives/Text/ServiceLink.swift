/// The variables that Kubernetes sets in each container for each service. They look like settings.
package enum ServiceLink {
    /// Whether it is one of a service's `NAME_SERVICE_HOST`, `NAME_SERVICE_PORT…`,
    /// `NAME_PORT=tcp://…` and `NAME_PORT_2181_TCP…`.
    package static func matches(_ name: String, _ value: String) -> Bool {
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
