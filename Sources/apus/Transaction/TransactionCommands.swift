/// `apus transaction`: transactions of a cluster.
enum TransactionCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "transaction",
            commands: [
                ("list", TransactionList.self), ("describe", TransactionDescribe.self),
                ("abort", TransactionAbort.self),
            ])
    }
}
