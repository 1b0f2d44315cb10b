/// A call that is about to take bytes, or their name, from a disk.
struct Discard: Sendable {
    /// Gets the call and the disk before it. It must not call the disk.
    typealias Observer = @Sendable (Discard, DiskState) -> Void

    /// Of a file, or of a directory that is renamed.
    let path: String
    /// Bytes before this position stay.
    var position = 0
    /// Set for a rename.
    var newPath: String?
}
