internal import ApusCoordination
internal import ApusPrimitives

extension MetaProperties {
    /// If the metadata log was moved to `home` from another of the node's directories, frees that
    /// directory's id for `claim` to give to `home`: the quorum knows its voters by that id. The other
    /// directory gets a new one, and its replicas are assigned to it.
    ///
    /// After a crash at any point the next start completes this, and no two directories have one id.
    ///
    /// - Precondition: the caller holds the locks of the directories.
    static func followMetadataLog(
        to home: String, among directories: [String], node: BrokerID, world: World
    ) throws {
        let files = world.files
        guard directories.count > 1,
            let id = MetadataLog.directoryID(besideLogIn: home, of: node, files), id != .zero
        else { return }
        for former in directories where former != home {
            guard case .valid(var meta) = try read(in: former, files: files), meta.directoryID == id
            else { continue }
            if try files.attributes("\(former)/\(MetadataLog.partition)") != nil {
                // A copy. The start is refused until one is gone, and `home` must not take the id meanwhile.
                meta.directoryID = .random(world.random)
                if case .nothing = try read(in: home, files: files) {
                    try meta.write(to: home, files)
                }
                continue
            }
            world.log(.info, "the metadata log has moved from \(former) to \(home), with its id")
            meta.directoryID = .zero
            try meta.write(to: home, files)
            meta.directoryID = .random(world.random)
            try meta.write(to: former, files)
        }
    }
}
