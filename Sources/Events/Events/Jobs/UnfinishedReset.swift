internal import ApusPrimitives

/// What a job's state has in place of its `JobShape` while the job is being reset: a zero instead of the
/// version, and the names of the job's steps.
enum UnfinishedReset {
    static func encode(steps: [String]) -> Bytes {
        var writer = ByteWriter()
        writer.write(UInt8(0))
        for name in steps { writer.write(string: name, compact: true) }
        return writer.finish()
    }

    /// nil if the value is something else.
    static func steps(in value: Bytes) -> [String]? {
        var (reader, names) = (ByteReader(value), [String]())
        guard (try? reader.readInteger(UInt8.self)) == 0 else { return nil }
        while reader.remaining > 0 {
            guard let name = try? reader.readString(compact: true) else { return nil }
            names.append(name)
        }
        return names
    }
}
