internal import ApusClient
internal import ApusPrimitives
internal import ApusSecurity

/// The output of `kafka-configs.sh --describe`.
struct ConfigsReport {
    /// Never empty.
    let entities: [ConfigEntity]
    let showsAll: Bool
    let session: ClusterSession

    private var entity: ConfigEntity { entities[0] }

    func write() async throws {
        guard entity.kind.quotaName == nil else {
            try await writeQuotas()
            if entities.map(\.kind) == [.user], entity.name != "" { try await writeCredentials() }
            return
        }
        for name in try await names() {
            do { try await writeSettings(of: name) } catch ClientError.missing where !showsAll {
                let subject = "\(entity.kind.rawValue) '\(name)'"
                session.output.write(
                    line: "The \(subject) doesn't exist and doesn't have dynamic config.")
            }
        }
    }

    private func names() async throws -> [String] {
        if let name = entity.name { return [name] }
        if entity.kind == .group {
            let listing = try await session.admin.listGroups()
            if let failure = listing.failures.first { throw failure }
            return listing.groups.map(\.id)
        }
        let cluster = try await session.cluster.describe(topics: nil, by: session.deadline)
        if entity.kind == .topic { return cluster.topics.map(\.name) }
        return cluster.brokers.map(\.id.description) + [""]
    }

    private func writeSettings(of name: String) async throws {
        let settings = try await session.admin.settings(of: entity.owner(called: name))
        let kind = entity.kind.rawValue
        session.output.write(
            line: name.isEmpty
                ? "Default configs for \(kind)s in the cluster are:"
                : "\(showsAll ? "All" : "Dynamic") configs for \(kind) \(name) are:")
        let source = "DYNAMIC_\(name.isEmpty ? "DEFAULT_" : "")\(kind.uppercased())_CONFIG"
        for setting in settings where showsAll || setting.source == .own {
            let pair = "\(setting.name)=\(setting.value ?? "null")"
            let isHidden = setting.value == nil && setting.source != .defaultValue
            let synonym = setting.source == .own ? "\(source):\(pair)" : ""
            session.output.write(line: "  \(pair) sensitive=\(isHidden) synonyms={\(synonym)}")
        }
    }

    private func writeQuotas() async throws {
        let kinds = Set(entities.compactMap(\.kind.quotaName))
        let quotas = try await session.admin.quotas(of: entities.quotaEntity).filter {
            Set($0.entity.keys) == kinds
        }
        write(
            "Quota",
            quotas.map { quota in
                // The user comes before the client id.
                let parts = quota.entity.sorted { $0.key > $1.key }.map { kind, name -> String in
                    let word = kind == "user" ? "user-principal" : kind
                    return name.map { "\(word) '\($0)'" } ?? "the default \(word)"
                }
                return (parts.joined(separator: ", "), "\(quota.name)=\(quota.value)")
            })
    }

    private func writeCredentials() async throws {
        let credentials = try await session.admin.credentials().filter {
            $0.user.exact == (entity.name ?? $0.user).exact
        }
        write(
            "SCRAM credential",
            credentials.map {
                ("user-principal '\($0.user)'", "\($0.mechanism.name)=iterations=\($0.iterations)")
            })
    }

    /// One line for each owner.
    private func write(_ title: String, _ entries: [(owner: String, text: String)]) {
        for (owner, own) in Dictionary(grouping: entries, by: \.owner.exact).sorted(by: {
            $0.key < $1.key
        }) {
            let list = own.map(\.text).sorted().joined(separator: ", ")
            session.output.write(line: "\(title) configs for \(owner.text) are \(list)")
        }
    }
}
