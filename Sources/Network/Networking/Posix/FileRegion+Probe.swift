package import ApusPrimitives
internal import CApusPlatform
internal import Glibc

extension FileRegion {
    /// Pages that one call of `mincore` covers: its result fits on the stack.
    private static let pagesAtOnce = 1024

    /// When the file was last modified, and whether `sendfile` would find the whole region in the page
    /// cache. Does not wait for a disk. nil for a file without a descriptor.
    package func probe() -> (modified: Timestamp, isCached: Bool)? {
        guard let descriptor = file.descriptor else { return nil }
        // The descriptor stays open as long as the file is alive.
        defer { withExtendedLifetime(file) {} }
        var status = stat()
        // Safe: the kernel fills `status` and keeps no pointer.
        guard unsafe fstat(descriptor, &status) == 0 else { return (.none, false) }
        let time = status.st_mtim
        let modified = Int64(time.tv_sec) &* 1000 &+ Int64(time.tv_nsec) / 1_000_000
        return (Timestamp(modified), isCached(descriptor))
    }

    private func isCached(_ descriptor: CInt) -> Bool {
        let page = Int(getpagesize())
        let first = position - position % page
        let length = position + count - first
        // One call instead of three, and no mapping. Only a yes is believed: on an overlay file system,
        // as in a container, the pages belong to another file and are not counted.
        let cached = apus_cached_pages(descriptor, Int64(first), Int64(length))
        if length > 0, cached == (length + page - 1) / page { return true }
        // Safe: the mapping is never accessed, only asked about, and is removed before this returns.
        guard let base = unsafe mmap(nil, length, PROT_NONE, MAP_SHARED, descriptor, off_t(first)),
            unsafe base != MAP_FAILED
        else { return false }
        defer { _ = unsafe munmap(base, length) }
        // Safe: `mincore` writes one byte for each page, and only those are read.
        return unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Self.pagesAtOnce) {
            flags in
            for start in stride(from: 0, to: length, by: Self.pagesAtOnce * page) {
                let size = min(length - start, Self.pagesAtOnce * page)
                guard unsafe mincore(base + start, size, flags.baseAddress) == 0 else {
                    return false
                }
                for index in 0..<(size + page - 1) / page where unsafe flags[index] & 1 == 0 {
                    return false
                }
            }
            return true
        }
    }
}
