extension StoredLog {
    /// From whichever log directory has it. While a move ends, both do, and the longer one counts.
    init(of log: String, on disk: DiskState) {
        let (first, second) = (ClusterScene.allDirectories[0], ClusterScene.allDirectories[1])
        self.init("\(first)/\(log)", on: disk)
        guard disk.node("\(second)/\(log)") != nil else { return }
        let other = StoredLog("\(second)/\(log)", on: disk)
        if other.content.count >= content.count { self = other }
    }
}
