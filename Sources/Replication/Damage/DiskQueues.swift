internal import ApusPrimitives

/// Jobs that wait for a thread, by the disk that they read. At most `width` run at once, but every disk
/// may run one: the jobs of a disk that hangs never hold up those of another.
struct DiskQueues<Job: Sendable>: Sendable {
    private struct Disk {
        let path: String
        var waiting = Queue<Job>()
        var runningCount = 0
    }

    private let width: Int
    private var disks: [Disk] = []

    init(width: Int) { self.width = width }

    mutating func append(_ job: Job, for path: String) {
        let index = index(of: path)
        disks[index].waiting.append(job)
    }

    /// The next job that may run. It counts as running until `finish`.
    mutating func startNext() -> Job? {
        let hasRoom = disks.reduce(0) { $0 + $1.runningCount } < width
        let ready = disks.indices.filter {
            !disks[$0].waiting.isEmpty && (hasRoom || disks[$0].runningCount == 0)
        }
        guard let index = ready.min(by: { disks[$0].runningCount < disks[$1].runningCount })
        else { return nil }
        disks[index].runningCount += 1
        return disks[index].waiting.popFirst()
    }

    mutating func finish(on path: String) {
        let index = index(of: path)
        disks[index].runningCount -= 1
    }

    private mutating func index(of path: String) -> Int {
        if let index = disks.firstIndex(where: { $0.path == path }) { return index }
        disks.append(Disk(path: path))
        return disks.count - 1
    }
}
