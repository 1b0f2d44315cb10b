internal import ApusPrimitives

extension RecordBatchHeader {
    /// Tells the batches of two histories apart. It is never negative. Leader epochs cannot do that, because a
    /// cluster that runs on older disks uses them again.
    package var fingerprint: Int64 { (baseOffset.rawValue & 0x7FFF_FFFF) << 32 | Int64(crc) }
}
