internal import CApusPlatform

extension PosixFile: CachedFile {
    private static let machineMemory = Int(apus_machine_memory())
    /// A control group's limit includes the pages of its files.
    private static let memory = min(
        machineMemory, ControlGroup.memoryLimit(PosixFileSystem()) ?? .max)

    func startWriteBack(_ range: Range<Int>) throws(FileError) {
        try writeBack(range, waits: false)
    }

    func finishWriteBack(_ range: Range<Int>) throws(FileError) {
        try writeBack(range, waits: true)
    }

    private func writeBack(_ range: Range<Int>, waits: Bool) throws(FileError) {
        try FileError.check(
            apus_write_back(openDescriptor, range.lowerBound, range.count, waits),
            "write back \(range.count) bytes at \(range.lowerBound)", path)
    }

    func dropPages(_ range: Range<Int>) {
        apus_drop_pages(openDescriptor, range.lowerBound, range.count)
    }

    func isCached(_ range: Range<Int>) -> Bool? {
        let result = apus_is_cached(openDescriptor, range.lowerBound, range.count)
        return result < 0 ? nil : result > 0
    }

    /// A sixteenth of the memory. There is no limit while an eighth is free, because reading evicts nothing then.
    var roomForOldPages: Int {
        let isFree = Self.memory == Self.machineMemory && apus_free_memory() > Self.memory / 8
        return isFree ? .max : Self.memory / 16
    }
}
