internal import ApusArchive
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication

/// Tiered storage. A broker without a bucket has none of these.
extension ScrapeSource {
    func archiveFamilies(_ image: MetadataImage) -> [MetricFamily] {
        guard let archives else { return [] }
        func remote(_ name: String, _ help: String, _ count: some BinaryInteger) -> MetricFamily {
            let name = "kafka_server_brokertopicmetrics_remote\(name)_total"
            return MetricFamily(name, .counter, help, .count(Int(clamping: count)))
        }
        let (up, down) = (archives.bucket.uploads.counts, archives.bucket.reader.counts)
        let backlog = archives.backlog()
        return [
            remote("copybytes", "Bytes uploaded to the bucket.", up.bytes),
            remote("copyrequests", "Uploads to the bucket.", up.requests),
            remote("copyerrors", "Uploads that failed.", up.errors),
            remote("fetchbytes", "Bytes downloaded from the bucket.", down.bytes),
            remote("fetchrequests", "Downloads from the bucket.", down.requests),
            remote("fetcherrors", "Downloads that failed.", down.errors),
            MetricFamily(
                "apus_archive_problem", .gauge, "1 while the bucket holds up uploads or installs.",
                .count(backlog.problem == nil ? 0 : 1)),
            MetricFamily(
                "apus_archive_cache_bytes", .gauge, "Archived bytes in memory.",
                .count(Int(down.cachedBytes))),
            MetricFamily(
                "apus_archive_evicted_bytes_total", .counter,
                "Bytes of archived segments that were deleted from the disk.",
                .count(archives.evictedBytes)),
            MetricFamily(
                "apus_archive_installs_total", .counter,
                "Logs that were restarted at the end of their archive.",
                .count(archives.installCount)),
        ] + archiveTopicFamilies(backlog, image)
    }

    /// For each tiered topic, over the partitions that this broker leads.
    private func archiveTopicFamilies(
        _ backlog: ArchiveService.Backlog, _ image: MetadataImage
    ) -> [MetricFamily] {
        let now = storage.world.clock.wall()
        let waiting = Dictionary(grouping: backlog.partitions, by: \.id.topic)
        var sizes: [(String, MetricValue?)] = []
        var (lags, ages) = (sizes, sizes)
        for topic in image.topicsByName {
            guard let archive = topic.archive else { continue }
            let led = topic.partitions.filter { $0.leader == node }
            let size = led.reduce(0) { $0 &+ (archive.head(of: $1.index)?.size ?? 0) }
            let own = waiting[topic.name] ?? []
            let since = own.compactMap(\.since).min() ?? now
            sizes.append((topic.name, .count(Int(size))))
            lags.append((topic.name, .count(Int(own.reduce(0) { $0 &+ $1.bytes }))))
            ages.append((topic.name, .count(Int(max(now.rawValue &- since.rawValue, 0) / 1000))))
        }
        return [
            MetricFamily(
                "kafka_server_brokertopicmetrics_remotelogsizebytes", .gauge,
                "Archived bytes of the partitions that this broker leads.", by: "topic", sizes),
            MetricFamily(
                "kafka_server_brokertopicmetrics_remotecopylagbytes", .gauge,
                "Committed bytes that are not archived yet.", by: "topic", lags),
            MetricFamily(
                "apus_archive_lag_seconds", .gauge,
                "How long the oldest of those bytes has waited.", by: "topic", ages),
        ]
    }
}
