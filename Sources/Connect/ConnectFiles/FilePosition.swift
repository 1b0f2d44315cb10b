internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// How far a file has been read, with enough about its content to tell it from another file.
struct FilePosition: Sendable {
    /// The checksum covers so many bytes at the file's start, and as many before the position.
    static let checkedBytes = 4096

    var offset = 0
    /// nil at the start, and if an operator has set the offset.
    var checksum: UInt32?
    /// Whether the offset lies within a line that was set aside for its length.
    var isInLongLine = false

    var json: JSONValue {
        var members = JSONMembers()
        members["position"] = .integer(offset)
        // It names its offset, so that it does not count when an operator changes only the position.
        members["checksum"] = checksum.map { .string("\(offset):\(String($0, radix: 16))") }
        members["skipping"] = isInLongLine ? true : nil
        return .object(members)
    }
}

extension FilePosition {
    init(_ json: JSONValue) throws(ConnectError) {
        guard let offset = json["position"]?.int, offset >= 0 else {
            throw ConnectError(
                .settings, "the offset must be like {\"position\":30}, a number of bytes from 0 on")
        }
        self.offset = offset
        guard let parts = json["checksum"]?.text?.split(separator: ":"), parts.count == 2,
            Int(parts[0]) == offset
        else { return }
        checksum = UInt32(parts[1], radix: 16)
        isInLongLine = json["skipping"]?.flag == true
    }
}
