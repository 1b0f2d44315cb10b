internal import ApusCoordination
internal import ApusPrimitives
internal import ApusServer
internal import ApusSettings

extension BitnamiImage {
    /// Keeps the data of an earlier image in use. That image ignored Bitnami's variables, so its
    /// data is in Apache's directory, and may belong to a node with another id that has never met
    /// others at ZooKeeper.
    ///
    /// - Parameter given: `settings` with the values of config providers.
    func keepingEarlierVolume(
        _ settings: [Property], _ given: GivenSettings, _ warnings: inout [String]
    ) -> [Property] {
        let wanted = ConfigurationText.list(given["log.dirs"] ?? given["log.dir"] ?? "")
        guard case .valid(let meta)? = try? MetaProperties.read(in: paths.data, files: files),
            !wanted.contains(where: {
                $0 != paths.data && files.mayHave("\($0)/\(MetaProperties.fileName)")
            })
        else { return settings }
        var settings = settings
        let hasMet = files.mayHave("\(paths.data)/\(QuorumPort.fileName)")
        // A node that was stopped before it could write that file has no records yet.
        if given["zookeeper.connect"] != nil, given["process.roles"] == nil, !hasMet,
            (try? MetadataLog.hasRecords(in: "\(paths.data)/\(MetadataLog.partition)", files))
                == true
        {
            settings.removeAll { $0.key.hasPrefix("zookeeper.") }
            warnings.append(
                "zookeeper.connect has no effect: \(paths.data) holds a cluster that was formed without "
                    + "it. To meet other brokers at ZooKeeper, use an empty volume")
        }
        var kept: [(key: String, value: String)] = []
        if !wanted.contains(paths.data) { kept.append(("log.dirs", paths.data)) }
        // Among several nodes the id cannot change, and the start says what is wrong with it.
        let voters = ConfigurationText.list(given["controller.quorum.voters"] ?? "")
        let ids = settings.filter { ["node.id", "broker.id"].contains($0.key) }
        if !hasMet, voters.count <= 1, given["process.roles"]?.contains("controller") ?? true,
            ids.contains(where: { $0.origin.hasPrefix(Self.prefix) && $0.value != "\(meta.nodeID)" }
            )
        {
            kept += ids.map { ($0.key, "\(meta.nodeID)") }
            kept += voters.map {
                ("controller.quorum.voters", "\(meta.nodeID)\($0.drop { $0 != "@" })")
            }
        }
        if kept.isEmpty { return settings }
        warnings.append(
            "\(paths.data) holds the data of an earlier image, which stays in use with "
                + kept.map { "\($0.key)=\($0.value)" }.joined(separator: ", "))
        return settings.replacing(
            kept.map { Property(key: $0.key, value: $0.value, origin: paths.data) })
    }
}
