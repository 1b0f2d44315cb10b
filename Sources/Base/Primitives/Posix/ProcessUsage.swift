/// What the kernel says of this process, where it says so in `/proc`.
package struct ProcessUsage: Sendable, Equatable {
    package var residentBytes: UInt64
    /// Processor time in user and system mode, in hundredths of a second.
    package var processorHundredths: UInt64
    /// From the start of the machine to that of the process, in hundredths of a second.
    package var startedHundredths: UInt64
    package var openDescriptors: Int
    package var descriptorLimit: Int
    /// Bytes from and to disks; 0 where the kernel does not count them.
    package var readBytes: UInt64
    package var writtenBytes: UInt64

    /// Linux counts times in hundredths of a second towards programs, whatever it does itself.
    package init?(_ files: any FileSystem) {
        guard let stat = files.systemFile("/proc/self/stat"),
            let status = files.systemFile("/proc/self/status"),
            let descriptors = try? files.list("/proc/self/fd")
        else { return nil }
        // The second field is the program's name, in parentheses, with anything in it.
        guard let name = stat.lastIndex(of: ")") else { return nil }
        let fields = stat[stat.index(after: name)...].split(separator: " ")
        let resident = status.split(separator: "\n").first { $0.hasPrefix("VmRSS:") }
        let kibibytes = resident?.split { $0 == " " || $0 == "\t" }.dropFirst().first
        // Fields 14, 15 and 22 of proc(5).
        guard fields.count > 19, let user = UInt64(fields[11]), let system = UInt64(fields[12]),
            let started = UInt64(fields[19]), let resident = kibibytes.flatMap({ UInt64($0) })
        else { return nil }
        residentBytes = resident << 10
        processorHundredths = user + system
        startedHundredths = started
        // The listing had one open itself.
        openDescriptors = descriptors.count - 1
        descriptorLimit = files.descriptorLimit
        let words = (files.systemFile("/proc/self/io") ?? "").split(whereSeparator: \.isWhitespace)
        func number(after name: String) -> UInt64 {
            words.drop { $0 != name }.dropFirst().first.flatMap { UInt64($0) } ?? 0
        }
        (readBytes, writtenBytes) = (number(after: "read_bytes:"), number(after: "write_bytes:"))
    }

    /// Milliseconds since 1970 at which the machine started, as far as `now` is right.
    package static func machineStart(_ files: any FileSystem, now: Timestamp) -> Int64? {
        guard let uptime = files.systemFile("/proc/uptime")?.split(separator: " ").first else {
            return nil
        }
        let digits = uptime.filter { $0 != "." }
        guard digits.utf8.count + 1 == uptime.utf8.count, let hundredths = Int64(digits) else {
            return nil
        }
        return now.rawValue - hundredths * 10
    }

    /// Milliseconds since 1970 at which this process started.
    package static func start(_ world: World) -> Int64? {
        machineStart(world.files, now: world.clock.wall()).flatMap { start in
            ProcessUsage(world.files).map { start + Int64($0.startedHundredths) * 10 }
        }
    }
}
