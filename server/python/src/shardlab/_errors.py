"""The exceptions. Each one says whether the call may have had an effect."""


class Error(Exception):
    """A call has failed."""


class NotExecuted(Error):
    """The call had no effect, and will have none."""


class ConditionFailed(NotExecuted):
    """The key did not meet the condition of a write."""


class Compacted(NotExecuted):
    """The cluster no longer has the changes after the cursor of a watch."""


class OutcomeUnknown(Error):
    """The write may have been executed, or may be executed later."""

    def __init__(self, message: str, request_id: str = "") -> None:
        super().__init__(message)
        self.request_id = request_id
