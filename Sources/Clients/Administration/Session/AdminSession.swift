package import ApusClient
package import ApusPrimitives

/// A cluster, and the time limit of the work on it. Used by one task.
package protocol AdminSession: AnyObject {
    var cluster: Cluster { get }
    /// When all that is asked of the cluster has to be done.
    var deadline: MonotonicTime { get }
    /// Its calls end at `deadline`.
    var admin: Admin { get }

    /// Gives the next requests the whole time limit again.
    func restartTimeout()
}
