internal import ApusPrimitives

/// A small text that can be replaced on a full disk. Two files take turns, and each is overwritten in place.
///
/// A file has a line with a CRC-32C, a sequence number and the text's length; then the text, where the checksum ends, and empty lines.
/// The valid file with the higher number counts, so a torn write leaves the text before it.
struct TwinFile {
    private static let block = 4096
    /// Three numbers of 16 hexadecimal digits, and what separates them.
    private static let headerSize = 51

    private let directory: String
    private let paths: [String]
    private var sequence = 0
    /// Of each file; nil if it may not exist.
    private var sizes: [Int?] = [nil, nil]

    init(_ name: String, in directory: String) {
        self.directory = directory
        paths = ["\(directory)/\(name)", "\(directory)/\(name).2"]
    }

    /// A text of so many bytes needs no further space.
    var room: Int { (sizes.map { $0 ?? 0 }.min() ?? 0) - Self.headerSize }

    /// nil if no write has ever been completed. The text is on disk when it is returned.
    ///
    /// - Throws: `corrupt` if both files are damaged.
    mutating func read(_ context: DirectoryContext) throws(LogError) -> Bytes? {
        var text: Bytes?
        for (place, path) in paths.enumerated() {
            guard let content = try context.readSmallFile(path) else { continue }
            sizes[place] = content.count
            guard let found = Self.decode(content), found.sequence > sequence else { continue }
            (sequence, text) = found
        }
        guard let text else {
            if sizes.contains(nil) { return nil }
            throw .corrupt(file: paths[0], position: 0, reason: "it is damaged, and so is its twin")
        }
        // The last process may have ended before its sync.
        try context.writing { [path = paths[sequence % 2], directory] () throws(FileError) in
            try context.files.open(path, .readWrite).synchronize()
            try context.files.synchronizeDirectory(directory)
        }
        return text
    }

    /// Replaces the older text, durably.
    ///
    /// - Parameter room: the file grows so that it can take a text of this length.
    mutating func write(_ text: Bytes, room: Int, _ files: any FileSystem) throws(FileError) {
        let place = (sequence + 1) % 2
        var size = max(sizes[place] ?? 0, Self.block)
        while size < Self.headerSize + max(text.count, room) { size *= 2 }
        let file = try files.open(paths[place], sizes[place] == nil ? .replace : .readWrite)
        try file.write(Self.encode(text, sequence: sequence + 1, size: size), at: 0)
        try file.synchronize()
        if sizes[place] == nil { try files.synchronizeDirectory(directory) }
        (sizes[place], sequence) = (size, sequence + 1)
    }

    private static func encode(_ text: Bytes, sequence: Int, size: Int) -> Bytes {
        let numbers = [sequence, text.count].map(digits).joined(separator: " ")
        var checked = ByteWriter(capacity: size)
        checked.write(raw: Bytes(numbers + "\n"))
        checked.write(raw: text)
        let content = checked.finish()
        var writer = ByteWriter(capacity: size)
        writer.write(raw: Bytes(digits(Int(CRC32C.checksum(content))) + " "))
        writer.write(raw: content)
        writer.write(raw: Bytes(String(repeating: "\n", count: size - writer.count)))
        return writer.finish()
    }

    private static func decode(_ content: Bytes) -> (sequence: Int, text: Bytes)? {
        guard content.count >= headerSize, let header = content.slice(0..<headerSize - 1).text
        else { return nil }
        let numbers = header.split(separator: " ").compactMap { Int($0, radix: 16) }
        guard numbers.count == 3, (0...content.count - headerSize).contains(numbers[2]) else {
            return nil
        }
        let end = headerSize + numbers[2]
        guard Int(CRC32C.checksum(content.slice(17..<end))) == numbers[0] else { return nil }
        return (numbers[1], content.slice(headerSize..<end))
    }

    private static func digits(_ number: Int) -> String {
        let text = String(number, radix: 16)
        return String(repeating: "0", count: 16 - text.count) + text
    }
}
