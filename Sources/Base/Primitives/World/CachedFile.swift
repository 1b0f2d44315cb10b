/// A file whose pages in the operating system's cache can be managed.
///
/// No call changes what a reader sees, and none makes anything durable: the disk may keep the bytes in
/// a cache of its own, and the file's size is not written. A system that cannot do one of them does nothing.
package protocol CachedFile: File {
    /// Starts writing the changed pages of the range to the disk. Blocks while the disk's queue is full.
    func startWriteBack(_ range: Range<Int>) throws(FileError)
    /// The same, and waits until they are written.
    ///
    /// This descriptor's next sync does not report the error again. Other open descriptors still do.
    func finishWriteBack(_ range: Range<Int>) throws(FileError)
    /// Frees the pages of the range that are written back and not in use.
    func dropPages(_ range: Range<Int>)
    /// Whether the whole range is in the cache; nil if the system refuses to say, as a sandbox may. It does not wait
    /// for the disk.
    func isCached(_ range: Range<Int>) -> Bool?
    /// How many bytes of old data the cache should hold at the moment; `Int.max` for no limit.
    var roomForOldPages: Int { get }
}
