internal import ApusPrimitives
internal import ApusSettings

/// The variables of a container, without those that Kubernetes sets for each service.
struct ContainerVariables: Sendable {
    /// A secret beyond this is a mistake.
    static let secretSizeLimit = 64 << 10

    let all: [String: String]

    init(_ variables: [String: String]) {
        all = variables.filter { !ServiceLink.matches($0.key, $0.value) }
    }

    /// nil if it is missing or empty.
    subscript(name: String) -> String? { all[name].flatMap { $0.isEmpty ? nil : $0 } }
}

extension [Property] {
    /// These settings without the ones that `others` also has, followed by `others`.
    func replacing(_ others: [Property]) -> [Property] {
        filter { own in !others.contains { $0.key == own.key } } + others
    }
}
