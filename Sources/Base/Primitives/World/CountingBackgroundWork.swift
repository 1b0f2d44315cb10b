/// Background work that can tell a busy lane from one that stands still.
package protocol CountingBackgroundWork: BackgroundWork {
    /// How many jobs the lane has finished so far. From any thread.
    func finishedCount(of lane: BackgroundLane) -> Int
}
