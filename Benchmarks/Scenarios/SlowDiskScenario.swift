/// Three nodes whose syncs take longer, as on a cloud disk, with librdkafka as their client.
struct SlowDiskScenario: Scenario {
    let name = "replication-slow-disk"
    let summary = "three replicas and librdkafka, with syncs that take 2, 5 and 10 ms longer"

    private static let partitions = 150

    /// Takes the place of the C library's syncs. strace can delay them too, but slows every other call of a new thread.
    private static let delayedSyncs = """
        #include <sys/syscall.h>
        #include <unistd.h>
        static int delayed(long call, int file) { usleep(DELAY); return syscall(call, file); }
        int fsync(int file) { return delayed(SYS_fsync, file); }
        int fdatasync(int file) { return delayed(SYS_fdatasync, file); }
        int syncfs(int file) { return delayed(SYS_syncfs, file); }

        """

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let (source, library) = (directory + "/delay.c", directory + "/delay.so")
            try writeFile(source, Self.delayedSyncs)
            var figures: [Figure] = []
            for delay in [2, 5, 10] {
                let arguments = [
                    "-shared", "-fPIC", "-DDELAY=\(1000 * delay)", source, "-o", library,
                ]
                guard try ChildProcess("cc", arguments, errors: directory + "/cc.log").wait() == 0
                else {
                    throw BenchmarkFailed("cc: \(readStatusFile(directory + "/cc.log") ?? "")")
                }
                figures += try bench.withThreeNodes(
                    settings: { _ in [Workbench.synced] }, under: ["env", "LD_PRELOAD=\(library)"]
                ) {
                    (cluster) throws(BenchmarkFailed) in
                    try measure(ClientLoads(cluster: cluster, bench: bench), delay: Double(delay))
                }
            }
            return figures
        }
    }

    private func measure(_ loads: ClientLoads, delay: Double) throws(BenchmarkFailed) -> [Figure] {
        let single = try loads.sequential(count: loads.bench.scaled(100)).medianSeconds
        let writers = try loads.writers(seconds: 2 * loads.bench.scale)
        let settings = ["enable.idempotence": "true", "batch.num.messages": "1"]
        let requests = try loads.withProducer(of: "wide", partitions: Self.partitions, settings) {
            (producer, _) throws(BenchmarkFailed) in
            let count = Self.partitions * loads.bench.scaled(20)
            let time = try loads.spent { () throws(BenchmarkFailed) in
                for number in 0..<count {
                    try producer.send(ClientLoads.small, to: number % Self.partitions)
                }
                try producer.flush()
            }
            return Double(count) / 3 / time.elapsed
        }
        let what = "\(short(delay)) ms"
        return [
            Figure(
                what: "\(what): one record after another, beside the delay", unit: "ms",
                ours: single * 1000, limit: delay),
            Figure(
                what: "\(what): \(ClientLoads.writers) writers, beside as many lone ones",
                unit: "records/s", ours: writers,
                limit: Double(ClientLoads.writers) / single),
            Figure(
                what:
                    "\(what): an idempotent producer's requests to a leader, in the time of a lone one",
                unit: "requests", ours: requests * single, budget: .atLeast(5)),
        ]
    }
}
