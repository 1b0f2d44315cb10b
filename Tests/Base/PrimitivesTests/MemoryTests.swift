import Testing

@testable import ApusPrimitives

@Suite("How much memory and how many processors a process may take") struct MemoryTests {
    /// A directory that looks like the machine's root.
    private func withRoot(
        _ files: [(path: String, text: String)], _ body: (String) throws -> Void
    ) throws {
        let system = PosixFileSystem()
        let root = "/tmp/apus-memory-\(UUID128.random(PosixRandom()))"
        var directories: [String] = []
        defer {
            for (path, _) in files { try? system.remove(root + path) }
            for directory in directories.reversed() { try? system.removeDirectory(directory) }
        }
        for (path, text) in files {
            let steps = path.split(separator: "/").dropLast().map { String($0) }
            for depth in 0...steps.count {
                let place = ([root] + steps.prefix(depth)).joined(separator: "/")
                if directories.contains(place) { continue }
                try system.createDirectory(place)
                directories.append(place)
            }
            try system.open(root + path, .replace).write(Bytes(text), at: 0)
        }
        try body(root)
    }

    @Test("the least limit on the way from a control group to the root counts")
    func secondVersion() throws {
        try withRoot([
            ("/proc/self/cgroup", "0::/system.slice/apus.service\n"),
            ("/sys/fs/cgroup/system.slice/apus.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "268435456\n"),
            ("/sys/fs/cgroup/memory.max", "536870912\n"),
        ]) { #expect(ControlGroup.memoryLimit(PosixFileSystem(), root: $0) == 256 << 20) }
    }

    @Test("older control groups have a file of another name")
    func firstVersion() throws {
        try withRoot([
            ("/proc/self/cgroup", "5:cpu,cpuacct:/a\n4:memory:/docker/1\n"),
            ("/sys/fs/cgroup/memory/docker/1/memory.limit_in_bytes", "104857600\n"),
        ]) { #expect(ControlGroup.memoryLimit(PosixFileSystem(), root: $0) == 100 << 20) }
    }

    @Test(
        "a CPU quota is rounded up to whole processors",
        arguments: [
            ("150000 100000\n", 2), ("200000 100000\n", 2), ("1000 100000\n", 1),
            ("max 100000\n", 8), ("5 0\n", 8),
        ])
    func processors(quota: String, expected: Int) throws {
        try withRoot([
            ("/proc/self/cgroup", "0::/pod/broker\n"),
            ("/sys/fs/cgroup/pod/broker/cpu.max", quota),
            ("/sys/fs/cgroup/pod/cpu.max", "800000 100000\n"),
        ]) { #expect(ControlGroup.processorLimit(PosixFileSystem(), root: $0) == expected) }
    }

    @Test(
        "older control groups have a file each for quota and period",
        arguments: [("250000\n", 3), ("-1\n", nil)])
    func processorsInFirstVersion(quota: String, expected: Int?) throws {
        // A container sees its own group at the root, and the host's path in /proc.
        try withRoot([
            ("/proc/self/cgroup", "6:cpuset:/a\n5:cpu,cpuacct:/docker/1\n"),
            ("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", quota),
            ("/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"),
        ]) { #expect(ControlGroup.processorLimit(PosixFileSystem(), root: $0) == expected) }
    }

    @Test("without control groups there is no such limit")
    func none() throws {
        try withRoot([("/proc/self/stat", "1")]) {
            #expect(ControlGroup.memoryLimit(PosixFileSystem(), root: $0) == nil)
        }
        #expect(PosixProcess.memoryLimit() > 1 << 20)
    }
}
