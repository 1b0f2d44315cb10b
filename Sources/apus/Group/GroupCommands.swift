/// `apus group`: consumer groups and share groups of a cluster.
enum GroupCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "group",
            commands: [
                ("list", GroupList.self), ("describe", GroupDescribe.self),
                ("reset-offsets", GroupResetOffsets.self), ("resend", GroupResend.self),
                ("delete", GroupDelete.self),
            ])
    }
}
