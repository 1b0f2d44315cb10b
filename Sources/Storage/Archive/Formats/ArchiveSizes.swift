/// How large the parts of an archive are. Readers and writers may differ in all of them.
package struct ArchiveSizes: Sendable, Equatable {
    /// The most bytes of batches in a piece, unless one batch needs more.
    package let pieceBytes: Int
    /// A last piece below this size is replaced by a longer one.
    package let smallPieceBytes: Int
    /// How many entries of a manifest move to a page together.
    package let pageEntries: Int
    /// How much of a piece one request reads at most.
    package let rangeBytes: Int

    package init(
        pieceBytes: Int = 64 << 20, smallPieceBytes: Int = 1 << 20, pageEntries: Int = 512,
        rangeBytes: Int = 4 << 20
    ) {
        self.pieceBytes = min(max(pieceBytes, 1), 256 << 20)
        self.smallPieceBytes = min(smallPieceBytes, self.pieceBytes / 2)
        self.pageEntries = min(max(pageEntries, 2), 4096)
        self.rangeBytes = min(max(rangeBytes, 64), 64 << 20)
    }

    /// The bytes that one checksum covers, and so the fewest that can be read.
    var blockBytes: Int { min(max(rangeBytes / 4, pieceBytes >> 16, 16), 64 << 10) }
    /// The distance between two entries of a piece's index.
    var indexBytes: Int { min(blockBytes, 32 << 10) }
}
