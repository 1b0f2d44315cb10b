internal import Glibc

/// The seeds of a generated test: the first `count`, or as many as `APUS_SHAPE_SEEDS` says.
package func shapeSeeds(_ count: UInt64) -> Range<UInt64> {
    let wanted = unsafe getenv("APUS_SHAPE_SEEDS").map { unsafe String(cString: $0) }
    return 0..<(wanted.flatMap { UInt64($0) } ?? count)
}
