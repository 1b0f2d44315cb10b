internal import CApusPlatform

extension PosixProcess {
    /// How many processors this process can keep busy; at least 1. Its CPU affinity and the CPU quota
    /// of its control group bound the number.
    public static let processorCount = max(
        min(Int(apus_allowed_processors()), ControlGroup.processorLimit(PosixFileSystem()) ?? .max),
        1)
}

/// What Linux's control groups allow this process. The least of the limits on the way from its own
/// group to the root counts. `root` is the directory that holds /proc and /sys.
enum ControlGroup {
    static func memoryLimit(_ files: any FileSystem, root: String = "") -> Int? {
        least(of: "memory", files, root: root) { directory, isVersion2 in
            let name = isVersion2 ? "/memory.max" : "/memory.limit_in_bytes"
            return numbers(in: directory + name, files).first
        }
    }

    /// The CPU quota in processors, rounded up as Java rounds it.
    static func processorLimit(_ files: any FileSystem, root: String = "") -> Int? {
        least(of: "cpu", files, root: root) { directory, isVersion2 in
            let names = isVersion2 ? ["/cpu.max"] : ["/cpu.cfs_quota_us", "/cpu.cfs_period_us"]
            let found = names.flatMap { numbers(in: directory + $0, files) }
            guard found.count == 2 else { return nil }
            let (quota, period) = (found[0], found[1])
            return (quota - 1) / period + 1
        }
    }

    private static func least(
        of controller: Substring, _ files: any FileSystem, root: String,
        limit: (_ directory: String, _ isVersion2: Bool) -> Int?
    ) -> Int? {
        guard let groups = files.systemFile(root + "/proc/self/cgroup") else { return nil }
        var limits: [Int] = []
        for line in groups.split(separator: "\n") {
            // number:controllers:path. Version 2 names no controllers.
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let isVersion2 = fields[1].isEmpty
            guard isVersion2 || fields[1].split(separator: ",").contains(controller) else {
                continue
            }
            var directory = root + "/sys/fs/cgroup" + (isVersion2 ? "" : "/\(controller)")
            for step in [""] + fields[2].split(separator: "/").map({ "/\($0)" }) {
                directory += step
                if let found = limit(directory, isVersion2) { limits.append(found) }
            }
        }
        return limits.min()
    }

    /// The positive numbers in a file. "max" and -1 mean that there is no limit.
    private static func numbers(in path: String, _ files: any FileSystem) -> [Int] {
        let words = (files.systemFile(path) ?? "").split { $0 == " " || $0 == "\n" }
        return words.compactMap { Int($0) }.filter { $0 > 0 }
    }
}
