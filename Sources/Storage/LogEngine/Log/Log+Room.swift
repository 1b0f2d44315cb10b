internal import ApusPrimitives

/// Room for the copies that repairs make. `RepairRoom` has the rules. All of it blocks.
extension Log {
    /// Call this before a repair writes so many bytes.
    ///
    /// - Throws: `io` if the disk has no room for them. The directory then reports the shortage.
    package func requireRoom(for byteCount: Int) throws(LogError) {
        let now = context.world.clock.monotonic()
        let sizes = context.recentFailures.withLock { $0.room.promised }.map {
            ($0, context.sizeOfFiles(in: "\(context.path)/\($0)"))
        }
        let disk = try context.reading { () throws(FileError) in
            try context.world.files.capacity(context.path)
        }
        let hasRoom = context.recentFailures.withLock { failures in
            for (id, size) in sizes { failures.room.note(size: size, of: id, at: now) }
            return failures.room.request(byteCount, for: topicPartition, on: disk, at: now)
        }
        if hasRoom { return }
        throw .io(
            FileError(
                operation: "find room to copy \(byteCount) bytes", path: directoryPath,
                code: FileError.noSpace))
    }

    /// Keeps other repairs from taking the room that this empty log needs to become a full copy.
    package func promiseRoom(_ byteCount: Int) {
        let now = context.world.clock.monotonic()
        context.recentFailures.withLock { $0.room.promise(byteCount, to: topicPartition, at: now) }
    }

    /// The size of the log's files, also if it cannot be opened.
    package var sizeOfFiles: Int { context.sizeOfFiles(in: directoryPath) ?? 0 }
}
