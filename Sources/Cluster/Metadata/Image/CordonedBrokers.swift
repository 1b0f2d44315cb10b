internal import ApusPrimitives

extension MetadataImage {
    /// The directories that get no new replicas (KIP-1066), separated by commas; `*` for all.
    private static let cordonedSetting = "cordoned.log.dirs"

    /// Whether a broker gets no new replicas: all of its log directories are cordoned.
    ///
    /// From `metadata.version` 4.3 on, brokers report that in their heartbeats. A dynamic setting counts
    /// at every level, and before the broker has seen it.
    package func isCordoned(_ broker: BrokerImage) -> Bool {
        if let reported = broker.cordonedDirectories, !broker.directories.isEmpty,
            broker.directories.allSatisfy(reported.contains)
        {
            return true
        }
        let own = configuration(of: ConfigResource(.broker, "\(broker.id)"))
        let setting =
            own[Self.cordonedSetting] ?? configuration(of: .clusterDefault)[Self.cordonedSetting]
        guard let setting else { return false }
        let paths = setting.split(separator: ",").map { $0.filter { $0 != " " } }
        return paths.contains("*") || Set(paths).count >= max(broker.directories.count, 1)
    }
}
