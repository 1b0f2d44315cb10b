internal import CApusPlatform

/// A file of the machine. It has no state beside its descriptor, which is closed with the last
/// reference.
final class PosixFile: File {
    let path: String
    let openDescriptor: CInt

    init(path: String, openDescriptor: CInt) {
        self.path = path
        self.openDescriptor = openDescriptor
    }

    deinit { apus_close(openDescriptor) }

    var descriptor: CInt? { openDescriptor }

    func size() throws(FileError) -> Int {
        var status = apus_file_status()
        try FileError.check(unsafe apus_descriptor_status(openDescriptor, &status), "stat", path)
        return Int(status.size)
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: Int) throws(FileError) -> Int
    {
        var done = 0
        while done < buffer.count {
            let got = unsafe apus_read_at(
                openDescriptor, buffer.baseAddress.map { unsafe $0 + done }, buffer.count - done,
                position + done)
            if got == 0 { break }
            if got < 0 { throw .failed(got, "read \(buffer.count) bytes at \(position)", path) }
            done += got
        }
        return done
    }

    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        if chunks.count == 1 { return try write(chunks[0], at: position) }
        var index = 0
        var offset = 0
        var place = position
        while index < chunks.count {
            let written = try writeSome(chunks[index...], skipping: offset, at: place)
            place += written
            offset += written
            while index < chunks.count, offset >= chunks[index].count {
                offset -= chunks[index].count
                index += 1
            }
        }
    }

    func write(_ chunk: Bytes, at position: Int) throws(FileError) {
        var done = 0
        while done < chunk.count {
            let written = unsafe chunk.withUnsafeBytes { memory in
                unsafe apus_write_at(
                    openDescriptor, memory.baseAddress.map { unsafe $0 + done },
                    memory.count - done, position + done)
            }
            if written < 0 {
                throw .failed(written, "write \(chunk.count) bytes at \(position)", path)
            }
            done += written
        }
    }

    /// Writes as many chunks as one call takes; returns what it wrote.
    private func writeSome(
        _ chunks: ArraySlice<Bytes>, skipping offset: Int, at position: Int
    ) throws(FileError) -> Int {
        var vectors: [apus_vector] = unsafe []
        let batch = chunks.prefix(Int(APUS_MOST_VECTORS))
        unsafe vectors.reserveCapacity(batch.count)
        for (number, chunk) in batch.enumerated() {
            let skip = number == 0 ? offset : 0
            unsafe chunk.withUnsafeBytes { memory in
                // The addresses outlive this closure: `chunks` holds the storage until the call
                // below is done.
                unsafe vectors.append(
                    apus_vector(
                        start: memory.baseAddress.map { unsafe $0 + skip },
                        count: memory.count - skip))
            }
        }
        let written = unsafe apus_write_vectors_at(
            openDescriptor, vectors, CInt(vectors.count), position)
        withExtendedLifetime(chunks) {}
        if written >= 0 { return written }
        throw .failed(written, "write \(batch.count) chunks at \(position)", path)
    }

    func truncate(to size: Int) throws(FileError) {
        try FileError.check(apus_truncate(openDescriptor, size), "truncate to \(size)", path)
    }

    func reserve(_ range: Range<Int>) {
        apus_reserve(openDescriptor, range.lowerBound, range.count)
    }

    func releaseReserved() { apus_release_reserved(openDescriptor) }

    func synchronize() throws(FileError) {
        try FileError.check(apus_sync_file(openDescriptor), "sync", path)
    }
}
