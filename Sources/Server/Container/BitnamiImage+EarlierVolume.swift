internal import ApusPrimitives
internal import ApusSettings

extension BitnamiImage {
    /// Keeps the data of an earlier image in use. That image ignored Bitnami's variables, so its
    /// data is in Apache's directory, and may belong to a node with another id.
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
        var kept: [(key: String, value: String)] = []
        if !wanted.contains(paths.data) { kept.append(("log.dirs", paths.data)) }
        // Among several nodes the id cannot change, and the start says what is wrong with it.
        let voters = ConfigurationText.list(given["controller.quorum.voters"] ?? "")
        let ids = settings.filter { ["node.id", "broker.id"].contains($0.key) }
        if voters.count <= 1, given["process.roles"]?.contains("controller") ?? true,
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
