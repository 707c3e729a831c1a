package elenchus;

/** The store has refused the request because of its state. */
public final class RefusedException extends RuntimeException {
  private static final long serialVersionUID = 1;

  final transient Object found;

  /** The store does not say what it found. */
  public RefusedException() {
    this(true);
  }

  /** The store has found this value. */
  public RefusedException(Object found) {
    super("refused", null, false, false);
    this.found = found;
  }
}
