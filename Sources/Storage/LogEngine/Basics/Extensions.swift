package import ApusPrimitives

extension Timestamp {
    /// Adds milliseconds. An overflow gives the largest timestamp.
    func later(by milliseconds: Int64) -> Timestamp {
        let (sum, overflow) = rawValue.addingReportingOverflow(milliseconds)
        return Timestamp(overflow ? .max : sum)
    }
}

extension Offset {
    /// The largest base offset of a segment. It leaves room for all of that segment's offsets.
    static let largestBase = Offset(.max - Int64(UInt32.max))
}

extension FileSystem {
    /// Removes the files that exist, in the given order.
    package func removeIfPresent(_ paths: [String]) throws(FileError) {
        for path in paths where try attributes(path) != nil {
            do throws(FileError) { try remove(path) } catch  where error.isMissing {}
        }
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
