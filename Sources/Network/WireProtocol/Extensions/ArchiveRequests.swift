// The meanings of the numbers in the requests about a cluster's archive.

/// What an AlterArchiveFolder request does.
package enum FolderChange: Int8, Sendable {
    /// The bucket has the identity.
    case found
    /// The bucket has another cluster's identity under this name.
    case rename
    /// Reserves the name of the next catalog.
    case commitCatalog
    case halt
    case resume
    /// The objects of some dropped archives are gone.
    case forget
    case beginRestore
    case restoreRecords
    case finishRestore
}

/// What a ManageArchive request does.
package enum ArchiveCommand: Int8, Sendable {
    case describe
    case resume
    /// Says what `restore` would do.
    case planRestore
    case restore
    case listCatalogs
}

/// What the message of a refused ManageArchive request tells the operator to do.
package enum ArchiveAdvice: Int8, Sendable {
    case nothing
    /// Keep the log directories, start the brokers on empty ones, and restore.
    case restoreOnEmptyDisks
    /// The cluster and its folder each have records that the other lacks, so the operator has to choose.
    case chooseHistory
}

/// What a KeeperTask request does.
package enum KeeperTask: Int8, Sendable {
    case readOffsets
    case restoreOffsets
    case abortTransactions
    case describeLogs
}

extension ManageArchiveResponse: RefusableResponse {}
extension KeeperTaskResponse: RefusableResponse {}
