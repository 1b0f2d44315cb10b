package import ApusPrimitives

extension Timestamp {
    /// So many milliseconds from here on; the end of time where that is beyond it.
    func later(by milliseconds: Int64) -> Timestamp {
        let (sum, overflow) = rawValue.addingReportingOverflow(milliseconds)
        return Timestamp(overflow ? .max : sum)
    }
}

extension Offset {
    /// Where a segment may begin at most: offsets of a whole segment fit after it.
    static let largestBase = Offset(.max - Int64(UInt32.max))
}

extension FileSystem {
    /// Removes those of the files that are there, in their order.
    package func removeIfPresent(_ paths: [String]) throws(FileError) {
        for path in paths where try attributes(path) != nil { try remove(path) }
    }
}

extension File {
    /// Returns fewer bytes if the file ends before, as it may after its writer has truncated it.
    package func read(atMost count: Int, at position: Int) throws(FileError) -> Bytes {
        let storage = ByteStorage(capacity: count)
        // The storage is new, so nobody else reads it.
        let whole = unsafe UnsafeMutableRawBufferPointer(rebasing: storage.unsafeMutable[..<count])
        return storage.bytes(0..<(unsafe try read(into: whole, at: position)))
    }
}
