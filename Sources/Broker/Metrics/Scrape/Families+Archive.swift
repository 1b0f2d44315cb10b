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
            MetricFamily(
                "apus_archive_repaired_objects_total", .counter,
                "Missing or damaged objects that this broker has replaced.",
                .count(archives.repairedCount)),
        ] + archiveProblemFamilies(archives, backlog) + archiveTopicFamilies(backlog, image)
    }

    private func archiveProblemFamilies(
        _ archives: ArchiveService, _ backlog: ArchiveService.Backlog
    ) -> [MetricFamily] {
        func flag(_ name: String, _ help: String, _ isSet: Bool) -> MetricFamily {
            MetricFamily("apus_archive_\(name)", .gauge, help, .count(isSet ? 1 : 0))
        }
        let (catalogs, readsFail) = (archives.catalogs, archives.areReadsFailing)
        let (isHalted, catalogsFail) = (catalogs?.isHalted == true, catalogs?.isFailing == true)
        let lost = archives.losses.reduce(0) { $0 + $1.objectCount }
        return [
            flag(
                "problem", "1 while anything is wrong with the archive.",
                backlog.problem != nil || isHalted || catalogsFail || readsFail || lost > 0),
            flag("halted", "1 while the archive is halted or its restore is unfinished.", isHalted),
            flag("catalog_failing", "1 while catalogs or sweeps fail.", catalogsFail),
            flag("reads_failing", "1 while reads of archived records fail.", readsFail),
            MetricFamily(
                "apus_archive_catalog_lag_seconds", .gauge,
                "How long ago the newest catalog was last up to date.",
                .count(Int((catalogs?.lagMilliseconds ?? 0) / 1000))),
            MetricFamily(
                "apus_archive_lost_objects", .gauge,
                "Objects that are known to be missing or damaged.", .count(lost)),
        ]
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
