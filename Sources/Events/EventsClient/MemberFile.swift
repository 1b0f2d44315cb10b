internal import ApusEvents
internal import ApusPrimitives

/// A file that names the group member and the transactional id of a running job, so that the job's next
/// start can end both if this process is killed. Its methods block.
///
/// The owner locks the file before it writes to it, and removes it before it lets go of the lock. So the
/// owner of a file that has contents and can be locked is dead, unless the file is a copy. To tell a copy,
/// the file also says where it was created. It is never synced, because it does not count after a reboot.
final class MemberFile: Sendable {
    /// What the cluster would wait for after a kill.
    struct Owner: Sendable {
        let group: String
        var transactionalID: String
        /// It is empty until the member joins.
        var memberID = ""
    }

    /// The files of one job and its steps on one cluster, in a directory that others may share.
    struct Folder: Sendable {
        let directory: String
        let prefix: String
        let runtime: EventRuntime

        init(_ directory: String, cluster: String, job: String, _ runtime: EventRuntime) {
            self.directory = directory
            self.runtime = runtime
            prefix =
                "apus-member-\(String(CRC32C.checksum(Bytes("\(cluster) \(job)")), radix: 16))-"
        }
    }

    private let path: String
    private let origin: String
    private let files: any FileSystem
    /// It is nil once the file has been removed.
    private let held: Watched<(owner: Owner, file: any File, lock: any FileLock)?>

    /// Returns nil if the directory takes no file or no lock.
    init?(_ owner: Owner, in folder: Folder) {
        let world = folder.runtime.world
        let path = "\(folder.directory)/\(folder.prefix)\(UUID128.random(world.random))"
        try? world.files.createDirectory(folder.directory)
        guard let lock = try? world.files.lock(path),
            let file = try? world.files.open(path, .readWrite)
        else {
            try? world.files.remove(path)
            return nil
        }
        self.path = path
        files = world.files
        origin = folder.origin(of: file)
        held = Watched((owner, file, lock))
        update { _ in }
    }

    /// Rewrites the file with one call, which a kill cannot tear. If that fails, a successor has to wait.
    func update(_ change: (inout Owner) -> Void) {
        held.update { held in
            guard var owner = held?.owner else { return }
            change(&owner)
            held?.owner = owner
            let lines = [origin, owner.group, owner.transactionalID, owner.memberID]
            try? held?.file.write(Bytes(lines.joined(separator: "\n") + "\n"), at: 0)
        }
    }

    func remove() {
        held.update { held in
            // This process may use the transactional id again, so a file that stays must not count.
            do { try files.remove(path) } catch { try? held?.file.write(Bytes("\n"), at: 0) }
            held = nil
        }
    }
}

extension MemberFile.Folder {
    /// Removes the files that nobody has locked, and returns the owners that are certainly dead.
    func takeAbandoned() -> [MemberFile.Owner] {
        let names = (try? runtime.world.files.list(directory)) ?? []
        return names.filter { $0.hasPrefix(prefix) }.compactMap { try? take("\(directory)/\($0)") }
    }

    private func take(_ path: String) throws -> MemberFile.Owner? {
        let files = runtime.world.files
        // Another user's file is not believed. A shared /tmp lets only root remove it.
        guard runtime.executor != nil || PosixProcess.ownerOtherThanRoot(of: path) == nil,
            let found = try files.attributes(path), found.kind == .file, found.size > 0,
            let lock = try files.lock(path)
        else { return nil }
        defer { withExtendedLifetime(lock) {} }
        let file = try files.open(path, .read)
        // The name may have led to another file when its owner was checked.
        if let descriptor = file.descriptor,
            PosixProcess.ownerOtherThanRoot(of: "/dev/fd/\(descriptor)") != nil
        {
            return nil
        }
        let content = try file.read(count: min(try file.size(), 16 << 10), at: 0)
        try files.remove(path)
        let lines = String(decoding: content.array, as: UTF8.self)
            .split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        guard lines.count > 4, lines[0] == origin(of: file) else { return nil }
        return MemberFile.Owner(group: lines[1], transactionalID: lines[2], memberID: lines[3])
    }

    /// The machine's boot, its host name, the directory, and the inode.
    fileprivate func origin(of file: any File) -> String {
        let files = runtime.world.files
        var parts = [files.machineLife, directory]
        if let descriptor = file.descriptor {
            let facts = files.systemFile("/proc/self/fdinfo/\(descriptor)")?.split(separator: "\n")
            let inode = facts?.first { $0.hasPrefix("ino:") }.map(String.init)
            // Without the inode a copy cannot be told from the file, so no origin may match.
            if inode == nil { return "\(UUID128.random(runtime.world.random))" }
            parts = [files.machineLife, PosixProcess.hostName(), RealPath.of(directory), inode]
        }
        return parts.map { $0 ?? "-" }.joined(separator: " ").printable
    }
}
