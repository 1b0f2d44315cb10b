internal import CApusPlatform

extension FileError {
    /// The failure of a call of `CPlatform`, whose result is the negative of the error number.
    static func failed(_ result: Int, _ operation: String, _ path: String) -> FileError {
        FileError(operation: operation, path: path, code: CInt(truncatingIfNeeded: -result))
    }

    /// Returns the result of such a call, unless it failed.
    @inline(__always) @discardableResult
    package static func check(
        _ result: CInt, _ operation: @autoclosure () -> String, _ path: String
    ) throws(FileError) -> CInt {
        if result < 0 { throw failed(Int(result), operation(), path) }
        return result
    }

    /// The code of a full disk.
    package static var noSpace: CInt { ENOSPC }
    /// The code of content that cannot be used.
    package static var badData: CInt { EBADMSG }
    static var missing: CInt { ENOENT }
    static var exists: CInt { EEXIST }
    static var notEmpty: CInt { ENOTEMPTY }
    public var isNoSpace: Bool { code == ENOSPC || code == EDQUOT }
    public var isMissing: Bool { code == ENOENT }
    /// The file is there, and its content cannot be had: the device does not read it, or its size
    /// is not what it must be.
    public var isUnreadable: Bool { code == EIO || code == FileError.shortRead }
    /// No more files can be open, in the process or the machine: nothing was done.
    public var isOutOfDescriptors: Bool { code == EMFILE || code == ENFILE }
    /// Room or descriptors have run out. The disk is sound, and the call may succeed later.
    package var isShortage: Bool { isNoSpace || isOutOfDescriptors }
    /// Nobody reads the other end of a pipe or a connection.
    public var isClosedPipe: Bool { code == EPIPE }

    public var description: String {
        if code == FileError.shortRead { return "\(path): cannot \(operation): file ends early" }
        if code == FileError.notText {
            return "\(path) has another encoding, or is not text; save it as UTF-8"
        }
        return unsafe "\(path): cannot \(operation): \(String(cString: apus_error_text(code)))"
    }
}

/// The machine's own files. The files and directories that it creates have no rights for other users,
/// except that the group may read them if the umask allows it.
///
/// A Mac's Finder leaves `.DS_Store` in any directory that it shows, also in one that a container has mounted. That
/// file is not listed, and does not keep an otherwise empty directory from being removed.
public struct PosixFileSystem: FileSystem {
    public init() {}

    public func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let kind =
            switch mode {
            case .read: APUS_OPEN_READ
            case .readWrite: APUS_OPEN_READ_WRITE
            case .create: APUS_OPEN_CREATE
            case .replace: APUS_OPEN_REPLACE
            }
        let descriptor = try FileError.check(unsafe apus_open(path, kind), "open", path)
        return PosixFile(path: path, openDescriptor: descriptor)
    }

    public func readToEnd(_ path: String, limit: Int) throws(FileError) -> Bytes {
        let descriptor = try FileError.check(unsafe apus_open(path, APUS_OPEN_READ), "open", path)
        defer { apus_close(descriptor) }
        var content: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 4096)
        while content.count <= limit {
            let count = unsafe apus_read(descriptor, &piece, piece.count)
            guard count >= 0 else { throw .failed(count, "read", path) }
            if count == 0 { return Bytes(content) }
            content += piece.prefix(count)
        }
        throw FileError(operation: "read more than \(limit) bytes", path: path, code: EFBIG)
    }

    public func createDirectory(_ path: String) throws(FileError) {
        var result = unsafe apus_create_directory(path)
        if result == -ENOENT, let slash = path.lastIndex(of: "/"), slash > path.startIndex {
            try createDirectory(String(path[..<slash]))
            result = unsafe apus_create_directory(path)
        }
        if result == -EEXIST, try attributes(path)?.kind == .directory { return }
        try FileError.check(result, "create directory", path)
    }

    public func list(_ path: String) throws(FileError) -> [String] {
        var listing: UnsafeMutableRawPointer?
        try FileError.check(unsafe apus_open_listing(path, &listing), "list", path)
        defer { unsafe apus_close_listing(listing) }
        var names: [String] = []
        while true {
            var next: UnsafePointer<CChar>?
            try FileError.check(unsafe apus_next_name(listing, &next), "list", path)
            guard let next = unsafe next else { return names.sorted() }
            let name = unsafe String(cString: next)
            if name != ".", name != "..", name != ".DS_Store" { names.append(name) }
        }
    }

    public func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        var status = apus_file_status()
        let result = unsafe apus_path_status(path, &status)
        if result == -ENOENT || result == -ENOTDIR { return nil }
        try FileError.check(result, "stat", path)
        return FileAttributes(
            kind: status.is_file ? .file : status.is_directory ? .directory : .other,
            size: Int(status.size), modified: Timestamp(status.modified))
    }

    public func rename(_ path: String, to target: String) throws(FileError) {
        try FileError.check(unsafe apus_rename(path, target), "rename to \(target)", path)
    }

    public func link(_ path: String, to target: String) throws(FileError) -> Bool {
        let result = unsafe apus_link(path, target)
        if [EXDEV, EPERM, EMLINK, EOPNOTSUPP, ENOTSUP, ENOSYS].contains(-result) { return false }
        try FileError.check(result, "link to \(target)", path)
        return true
    }

    public func setModified(_ path: String, to time: Timestamp) throws(FileError) {
        try FileError.check(unsafe apus_set_modified(path, time.rawValue), "set the time of", path)
    }

    public func remove(_ path: String) throws(FileError) {
        try FileError.check(unsafe apus_remove(path), "remove", path)
    }

    public func removeDirectory(_ path: String) throws(FileError) {
        var result = unsafe apus_remove_directory(path)
        if result == -ENOTEMPTY, (try? list(path)) == [],
            unsafe apus_remove(path + "/.DS_Store") == 0
        {
            result = unsafe apus_remove_directory(path)
        }
        try FileError.check(result, "remove directory", path)
    }

    /// Removes a directory with all that is in it, as far as that goes. What a link points to stays.
    public func removeTree(_ path: String) {
        for name in (try? list(path)) ?? [] {
            let child = "\(path)/\(name)"
            // Directories refuse it; links and files do not.
            if (try? remove(child)) == nil { removeTree(child) }
        }
        try? removeDirectory(path)
    }

    public func synchronizeDirectory(_ path: String) throws(FileError) {
        let descriptor = try FileError.check(
            unsafe apus_open(path, APUS_OPEN_DIRECTORY), "open directory", path)
        defer { apus_close(descriptor) }
        try FileError.check(apus_sync_directory(descriptor), "sync directory", path)
    }

    /// The lock also keeps out Kafka and other Java programs.
    public func lock(_ path: String) throws(FileError) -> (any FileLock)? {
        let descriptor = try FileError.check(
            unsafe apus_open(path, APUS_OPEN_CREATE), "open lock file", path)
        return try lock(opened: PosixFile(path: path, openDescriptor: descriptor))
    }

    /// Whether somebody holds the lock. It only asks: taking the lock, however briefly, could keep a
    /// broker from starting.
    package static func isLocked(_ path: String) -> Bool {
        let descriptor = unsafe apus_open(path, APUS_OPEN_READ)
        guard descriptor >= 0 else { return false }
        defer { apus_close(descriptor) }
        return apus_is_locked(descriptor)
    }

    public func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        var found = apus_capacity()
        try FileError.check(unsafe apus_volume_capacity(path, &found), "statvfs", path)
        return (
            Self.bytes(blocks: found.blocks, of: found.block_bytes),
            Self.bytes(blocks: found.free_blocks, of: found.block_bytes)
        )
    }

    /// Held at the largest number: file systems without a limit of their own claim any.
    package static func bytes(blocks: UInt64, of size: UInt64) -> Int {
        let (product, overflow) = blocks.multipliedReportingOverflow(by: size)
        return overflow ? Int.max : Int(clamping: product)
    }

    public func volume(_ path: String) throws(FileError) -> (any Volume)? {
        try PosixVolume(holding: path)
    }

    public var descriptorLimit: Int { PosixProcess.descriptorLimit }

    public var machineLife: String? {
        let text = String(filledUpTo: 64) { unsafe apus_boot_id($0, $1) }
        let id = text.prefix { !$0.isWhitespace }
        return id.isEmpty ? nil : String(id)
    }
}

extension FileSystem {
    /// Like `lock(_:)`, for a file that is read or written under its own lock. On an SMB mount, a lock
    /// keeps out every other descriptor, even one of the same process.
    ///
    /// - Parameter file: must be open for writing.
    package func lock(opened file: any File) throws(FileError) -> (any FileLock)? {
        guard let descriptor = file.descriptor else { return try lock(file.path) }
        let result = apus_lock(descriptor)
        if result >= 0 { return PosixLock(file: file) }
        if result == -EAGAIN || result == -EACCES { return nil }
        throw .failed(Int(result), "lock", file.path)
    }
}

private final class PosixLock: FileLock {
    private let file: any File
    private let owner = PosixProcess.id
    init(file: any File) { self.file = file }

    deinit {
        // A forked child shares the lock, and would release it for its parent too.
        guard PosixProcess.id == owner else { return }
        // The lock lives as long as any copy of the descriptor, and a process that is just being started by
        // another thread has one for a moment.
        if let descriptor = file.descriptor { apus_unlock(descriptor) }
    }
}
