"""A folder whose files change as those of a ConfigMap or a Secret do in a pod."""
import pathlib
import shutil
import tempfile


class Volume:
    """Each file is a link into `..data`, and that is a link to the folder of the current version. `volume / name` is a file's path."""

    def __init__(self, folder):
        self.folder, self.files, self.version = folder, {}, None
        folder.mkdir()

    def __truediv__(self, name):
        return self.folder / name

    def swap(self, **changed):
        """Replaces all files at once. Those that are not named keep their text."""
        self.files |= changed
        former, self.version = self.version, pathlib.Path(tempfile.mkdtemp(prefix="..", dir=self.folder))
        for name, text in self.files.items():
            (self.version / name).write_text(text, encoding="utf-8")
            (self.version / name).chmod(0o640)
            if not (self / name).is_symlink():
                (self / name).symlink_to(f"..data/{name}")
        (self / "..data_tmp").symlink_to(self.version.name)
        (self / "..data_tmp").rename(self / "..data")
        if former:
            shutil.rmtree(former)
