package import ApusPrimitives
internal import CApusPlatform

extension FileRegion {
    /// When the file was last modified, and whether the whole region is in the page cache (nil if the system refuses to say).
    /// Does not wait for a disk. nil for a file without a descriptor.
    package func probe() -> (modified: Timestamp, isCached: Bool?)? {
        guard let descriptor = file.descriptor else { return nil }
        // The descriptor stays open as long as the file is alive.
        defer { withExtendedLifetime(file) {} }
        var status = apus_file_status()
        // Safe: the call fills `status` and keeps no pointer.
        guard unsafe apus_descriptor_status(descriptor, &status) == 0 else { return (.none, false) }
        let cached = apus_is_cached(descriptor, position, count)
        return (Timestamp(status.modified), cached < 0 ? nil : cached > 0)
    }
}
