internal import ApusPrimitives

/// The process, under the names that all of Prometheus' own clients use.
extension MetricsSource {
    /// None where the system does not tell.
    func processFamilies(_ usage: ProcessUsage?) -> [MetricFamily] {
        guard let usage else { return [] }
        let start = processStart.map { start in
            MetricFamily(
                "process_start_time_seconds", .gauge,
                "When the process started, in seconds since 1970.",
                .decimal(UInt64(max(start, 0)), places: 3))
        }
        return [
            MetricFamily(
                "process_cpu_seconds_total", .counter, "Processor time used, in seconds.",
                .decimal(usage.processorHundredths, places: 2)),
            MetricFamily(
                "process_resident_memory_bytes", .gauge, "Memory in use.",
                .integer(usage.residentBytes)),
            MetricFamily(
                "process_open_fds", .gauge, "Open files and sockets.",
                .count(usage.openDescriptors)),
            MetricFamily(
                "process_max_fds", .gauge, "The limit on open files and sockets.",
                .count(usage.descriptorLimit)),
            MetricFamily(
                "kafka_server_kafkaserver_linux_disk_read_bytes", .gauge,
                "Bytes read from disks so far.", .integer(usage.readBytes)),
            MetricFamily(
                "kafka_server_kafkaserver_linux_disk_write_bytes", .gauge,
                "Bytes written to disks so far.", .integer(usage.writtenBytes)),
            MetricFamily(
                "apus_build_info", .gauge, "Always 1; the label has the version.", by: "version",
                [(Release.version, .count(1))]),
        ] + (start.map { [$0] } ?? [])
    }
}
