package import ApusClient

/// What a backup, a restore or a prune works with. Used by one task.
package struct BackupSession {
    let cluster: Cluster
    /// Tells the user something that does not end the run.
    let note: (_ sentence: String) -> Void

    package init(cluster: Cluster, note: @escaping (_ sentence: String) -> Void) {
        self.cluster = cluster
        self.note = note
    }
}
