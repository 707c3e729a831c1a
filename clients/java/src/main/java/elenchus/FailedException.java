package elenchus;

/** The request has had no effect, and never will. A timeout does not prove that. */
public final class FailedException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Takes the reason. */
  public FailedException(String message) {
    super(message);
  }

  /** Marks a driver's exception as definite. */
  public FailedException(Throwable cause) {
    super(cause);
  }
}
